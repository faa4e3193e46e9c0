//! The rules for a key's metadata that depend on the caller's API or on the feature level.

use super::KeysService;
use conclave_core::feature_levels::AWS_METADATA;
use conclave_core::keys::metadata::MetadataLimits;
use conclave_formats::Reason;
use conclave_formats::names::{self, NameError};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::ViewAndTime;
use conclave_service::request::selector::RingSelector;

/// Validates a key's description. AWS KMS allows any character in it, and its clients expect to read the same text back.
pub(super) fn validate_description(call: &CallContext, text: &str) -> Result<(), ApiError> {
    match names::key_description(text) {
        Err(NameError::Hidden(_)) if call.is_aws_request() => Ok(()),
        checked => checked.map_err(|error| ApiError::field("description", error)),
    }
}

/// Refuses hidden characters while a member of an earlier release would show them to approvers unescaped.
pub(super) fn check_description_level(point: &ViewAndTime, text: &str) -> Result<(), ApiError> {
    if text.contains(names::is_hidden) { Ok(point.check_level(AWS_METADATA)?) } else { Ok(()) }
}

/// Adds the name of the destination to the error of a move. Only the state machine rejects a key ring that the caller may
/// not see, and it does not know that name.
pub(super) fn name_missing_ring(error: ApiError, ring: Option<&RingSelector>) -> ApiError {
    match (ring, error.reason()) {
        (Some(ring), Some(Reason::NotFound)) if !error.metadata().contains_key("name") => {
            error.naming(ring)
        }
        _ => error,
    }
}

impl KeysService {
    /// Points to the upgrade if a request has exceeded one of the limits that it raises.
    pub(super) fn explain_earlier_limit(&self, error: ApiError) -> ApiError {
        let is_upgraded = self.ctx.local().check_level(AWS_METADATA).is_ok();
        let current = MetadataLimits::CURRENT;
        let raised = match error.metadata().get("object").map(String::as_str) {
            _ if is_upgraded => return error,
            Some("Aliases") => current.aliases,
            Some("Labels") => current.labels,
            Some("DescriptionBytes") => current.description_bytes,
            Some("LabelNameBytes") => current.escaped_label_name_bytes,
            _ => return error,
        };
        error.with_next(format!(
            "stay within the limit, or upgrade all nodes, which raises it to {raised}"
        ))
    }
}
