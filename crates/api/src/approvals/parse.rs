//! Validates the request fields for approval policies and approval decisions.

use conclave_core::access::roles::Action;
use conclave_core::approvals::ApprovalState;
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalQuorum, CoveredActions};
use conclave_core::approvals::signing::{
    ApproverSignature, SSH_NAMESPACE, SignatureError, SigningRule,
};
use conclave_formats::values::name::choose;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::validate::role;
use std::collections::BTreeSet;

pub fn approval_policy(given: &v1::SetApprovalPolicyRequest) -> Result<ApprovalPolicy, ApiError> {
    let covered = match (given.preset.as_str(), given.actions.as_slice()) {
        ("", []) => {
            return Err(ApiError::field("preset", "a preset or a list of actions is required"));
        }
        ("", actions) => CoveredActions::Actions(
            actions.iter().map(|name| guarded(name)).collect::<Result<BTreeSet<_>, _>>()?,
        ),
        (preset, []) => {
            let preset = preset.parse().map_err(|error| ApiError::field("preset", error))?;
            CoveredActions::Preset(preset)
        }
        _ => return Err(ApiError::field("actions", "specify a preset or actions, not both")),
    };
    let mut policy = ApprovalPolicy::dual(covered);
    match (given.approvers, &policy.covered) {
        (0, CoveredActions::Preset(_)) => {}
        (approvers, _) => {
            let quorum = u8::try_from(approvers).ok().and_then(ApprovalQuorum::new);
            let allowed = format!("must be 2 to {}", ApprovalQuorum::MOST);
            policy.quorum = quorum.ok_or_else(|| ApiError::field("approvers", allowed))?;
        }
    }
    if !given.role.is_empty() {
        policy.role = role(&given.role)?;
        if policy.role.is_narrow() {
            let problem = format!("{} is a role for workloads, which cannot approve", policy.role);
            return Err(ApiError::field("role", problem).with_next("name a role such as Manager"));
        }
    }
    policy.signing = SigningRule::from_flags(given.signed, given.security_keys);
    if given.life_s != 0 {
        policy.life_ms = crate::keys::parse_deletion_policy::millis("life_s", given.life_s)?;
    }
    Ok(policy)
}

/// Parses an action that an approval policy can cover: one that changes state or uses a key.
fn guarded(name: &str) -> Result<Action, ApiError> {
    let action: Action = conclave_service::request::validate::action(name)
        .map_err(|error| ApiError::field("actions", error.message()))?;
    match action.is_change() || action.is_use() {
        true => Ok(action),
        false => {
            let message = format!("{action} is read-only and cannot require approval");
            Err(ApiError::field("actions", message))
        }
    }
}

pub fn signature(given: Option<&v1::Signature>) -> Result<Option<ApproverSignature>, ApiError> {
    let Some(given) = given else { return Ok(None) };

    ApproverSignature::from_parts(&given.key, &given.signature).map(Some).map_err(|error| {
        let (field, next) = match error {
            SignatureError::Key(_) | SignatureError::OtherKey => (
                "signature.key",
                "sign with one of your signing keys, and send its public key".to_owned(),
            ),
            SignatureError::NoUserPresence => (
                "signature.signature",
                "use a key that was created without no-touch-required".to_owned(),
            ),
            SignatureError::Damaged | SignatureError::Namespace | SignatureError::WebAuthn => (
                "signature.signature",
                format!("sign the request's digest: ssh-keygen -Y sign -n {SSH_NAMESPACE}"),
            ),
        };
        ApiError::field(field, error).with_next(next)
    })
}

/// Validates the name of an approval request state. An empty string yields `None`.
pub fn approval_state(text: &str) -> Result<Option<&str>, ApiError> {
    let state = (!text.is_empty()).then(|| choose("state", text, ApprovalState::NAMES));
    state.transpose().map_err(|error| ApiError::field("state", error))
}
