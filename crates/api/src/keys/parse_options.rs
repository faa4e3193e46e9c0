//! Validates the request fields that add to a new key or to a change of policy.

use conclave_core::approvals::policy::PolicyExtras;
use conclave_core::machine::command::KeyOptions;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::validate;

pub(crate) fn extras(given: v1::PolicyExtras) -> Result<PolicyExtras, ApiError> {
    let annotations = validate::labels("annotations", given.annotations)?;
    Ok(PolicyExtras { dual_delete: given.dual_auth, annotations })
}

/// Returns `None` for the default options, which nodes of every release understand.
pub(super) fn key_options(
    given: Option<v1::KeyOptions>,
) -> Result<Option<Box<KeyOptions>>, ApiError> {
    let given = given.unwrap_or_default();
    let options = KeyOptions {
        more_aliases: given
            .more_aliases
            .iter()
            .map(|it| validate::some_alias(it))
            .collect::<Result<_, _>>()?,
        no_default_rotation: given.no_default_rotation,
        extras: extras(given.extras.unwrap_or_default())?,
    };
    Ok((options != KeyOptions::default()).then(|| Box::new(options)))
}
