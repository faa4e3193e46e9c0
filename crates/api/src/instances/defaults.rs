//! Converts the defaults of a key ring from and to API messages.

use crate::keys::parse_deletion_policy::millis;
use crate::keys::parse_settings::{cache_age_s, message_format};
use conclave_core::instances::model::KeyDefaults;
use conclave_core::keys::client_cache::MessageFormat;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::validate;

/// Returns `defaults` with the settings that are `given`.
pub(crate) fn changed(
    mut defaults: KeyDefaults,
    given: &v1::KeyDefaults,
) -> Result<KeyDefaults, ApiError> {
    if let Some(name) = &given.algorithm {
        defaults.algorithm = (!name.is_empty()).then(|| validate::algorithm(name)).transpose()?;
    }
    if let Some(seconds) = given.rotate_every_s {
        defaults.rotate_every_ms = Some(millis("rotate_every_s", seconds)?).filter(|ms| *ms > 0);
    }
    if let Some(seconds) = given.max_cache_age_s {
        defaults.max_cache_age_s = Some(cache_age_s(seconds)?).filter(|seconds| *seconds > 0);
    }
    if let Some(number) = given.message_format {
        defaults.message_format =
            Some(message_format(number)?).filter(|format| *format != MessageFormat::Wrapped);
    }
    Ok(defaults)
}

pub(crate) fn render(defaults: KeyDefaults) -> v1::KeyDefaults {
    v1::KeyDefaults {
        algorithm: defaults.algorithm.map(|algorithm| algorithm.name().to_owned()),
        rotate_every_s: defaults.rotate_every_ms.map(|ms| ms / 1_000),
        max_cache_age_s: defaults.max_cache_age_s,
        message_format: defaults.message_format.map(MessageFormat::number),
    }
}
