//! Parses the settings that both `ConfigureKey` and a call of their own can change.

use super::parse_deletion_policy;
use conclave_core::keys::client_cache::MessageFormat;
use conclave_core::keys::model::UsageLimit;
use conclave_core::limits::{DAY_MS, MAX_CACHE_AGE_S, MAX_PUBLISH_AHEAD_MS};
use conclave_core::machine::command::{Algorithm, RotationChange, UsageLimitChange};
use conclave_formats::signature::jws_algorithms;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::keyring::wrong_kind;
use conclave_service::request::validate;

pub(crate) fn rotation(every_s: u64) -> Result<RotationChange, ApiError> {
    Ok(match parse_deletion_policy::millis("rotate_every_s", every_s)? {
        0 => RotationChange::Off,
        every_ms => RotationChange::Every(every_ms),
    })
}

/// Takes what `given` omits from the key's `present` limit.
pub(crate) fn usage_limit(given: v1::UsageLimit, present: Option<UsageLimit>) -> UsageLimitChange {
    let has_choice = given.refuses || given.rotates;
    let uses = match present {
        Some(present) if given.uses == 0 && has_choice => present.uses,
        _ => given.uses,
    };
    let kept = present.filter(|_| !has_choice).map(|present| present.rotates);
    UsageLimitChange { uses, rotates: kept.unwrap_or(!given.refuses) }
}

pub(crate) fn cache_age_s(age_s: u32) -> Result<u32, ApiError> {
    validate::number("max_cache_age_s", age_s, 0, &(0..=MAX_CACHE_AGE_S))
}

pub(crate) fn message_format(number: u32) -> Result<MessageFormat, ApiError> {
    MessageFormat::from_number(number)
        .ok_or_else(|| ApiError::field("message_format", "must be 1 or 2"))
}

pub(crate) fn publish_ahead_ms(ahead_s: u64) -> Result<u64, ApiError> {
    let ahead_ms = ahead_s.saturating_mul(1_000);
    if ahead_ms > MAX_PUBLISH_AHEAD_MS {
        let days = MAX_PUBLISH_AHEAD_MS / DAY_MS;
        return Err(ApiError::field("publish_ahead_s", format!("must be at most {days} days")));
    }
    Ok(ahead_ms)
}

pub(crate) fn jwt_algorithm(name: &str, algorithm: Algorithm) -> Result<Option<String>, ApiError> {
    let possible = jws_algorithms(algorithm);
    match possible.iter().find(|it| it.eq_ignore_ascii_case(name)) {
        Some(name) => Ok(Some((*name).to_owned())),
        None if name.is_empty() => Ok(None),
        None if possible.is_empty() => Err(wrong_kind()),
        None => Err(ApiError::field(
            "jwt_algorithm",
            format!("{algorithm} keys sign only with {}", possible.join(", ")),
        )),
    }
}
