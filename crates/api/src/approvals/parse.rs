//! Validates the request fields for approval policies and approval decisions.

use conclave_core::access::roles::Action;
use conclave_core::approvals::ApprovalState;
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalQuorum, CoveredActions, SignGrant};
use conclave_core::approvals::signing::{
    ApproverSignature, SSH_NAMESPACE, SignatureError, SigningRule,
};
use conclave_core::limits::{GRANT_USES, GROUPS_PER_POLICY};
use conclave_formats::values::name::choose;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::validate::{group, role};
use std::collections::BTreeSet;

/// Returns the `present` policy, or else the default one, with the settings that are `given`.
pub fn approval_policy(
    given: &v1::SetApprovalPolicyRequest,
    present: Option<ApprovalPolicy>,
) -> Result<ApprovalPolicy, ApiError> {
    let present = present.filter(|_| !given.replace);
    let covered = match (given.preset.as_str(), given.actions.as_slice()) {
        ("", []) => {
            let kept = present.as_ref().map(|policy| policy.covered.clone());
            kept.ok_or_else(|| {
                ApiError::field("preset", "a preset or a list of actions is required")
            })?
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

    let has_quorum =
        present.is_some() || given.grant_uses != 0 || matches!(covered, CoveredActions::Preset(_));
    let starts_dual_control =
        covered.is_dual_control() && !present.as_ref().is_some_and(ApprovalPolicy::is_dual_control);
    let mut policy = match present {
        Some(present) => ApprovalPolicy { covered, set_at: None, ..present },
        None => ApprovalPolicy::dual(covered),
    };
    if !given.groups.is_empty() {
        policy.groups =
            Some(given.groups.iter().map(|name| group(name)).collect::<Result<_, _>>()?);
    }
    let groups = policy.groups().count();
    match (given.approvers, has_quorum) {
        (0, true) => policy.quorum = policy.quorum.max(ApprovalQuorum::at_least(groups)),
        (approvers, _) => {
            let quorum = u8::try_from(approvers).ok().and_then(ApprovalQuorum::new);
            let allowed = format!("must be 2 to {}", ApprovalQuorum::MOST);
            policy.quorum = quorum.ok_or_else(|| ApiError::field("approvers", allowed))?;
        }
    }
    if groups > GROUPS_PER_POLICY.min(policy.quorum.get().into()) {
        let problem = format!(
            "a policy can name at most {GROUPS_PER_POLICY} groups, and needs an approver for each"
        );
        return Err(ApiError::field("groups", problem)
            .with_next("name fewer groups, or require more approvers"));
    }
    if !given.role.is_empty() {
        policy.role = role(&given.role)?;
        if !policy.role.can_approve() {
            let problem = format!("{} is a role for workloads, which cannot approve", policy.role);
            return Err(ApiError::field("role", problem).with_next("name a role such as Manager"));
        }
    }
    if given.unsigned && (given.signed || given.security_keys) {
        return Err(ApiError::field("unsigned", "contradicts signed and security_keys"));
    }
    let adds_passkeys = given.passkeys == Some(true);
    if adds_passkeys && (given.unsigned || given.security_keys) {
        return Err(ApiError::field("passkeys", "contradicts unsigned and security_keys"));
    }
    let wanted = SigningRule::from_flags(given.signed || starts_dual_control, given.security_keys);
    policy.signing = match given.unsigned {
        true => SigningRule::Optional,
        false if adds_passkeys => SigningRule::KeyOrPasskey,
        false => {
            let keeps_passkeys = given.passkeys.is_none() && policy.signing.allows_passkeys();
            policy.signing.max(wanted).with_passkeys(keeps_passkeys)
        }
    };
    if given.grant_uses != 0 || given.grant_for_s != 0 {
        policy.sign_grant = Some(sign_grant(given, &policy)?);
    }
    if given.life_s != 0 {
        policy.life_ms = crate::keys::parse_deletion_policy::millis("life_s", given.life_s)?;
    }
    Ok(policy)
}

/// Returns the grant of `policy` with the numbers that are `given`.
fn sign_grant(
    given: &v1::SetApprovalPolicyRequest,
    policy: &ApprovalPolicy,
) -> Result<SignGrant, ApiError> {
    let present = policy.sign_grant.unwrap_or(SignGrant { uses: 0, life_ms: 0 });
    let grant = SignGrant {
        uses: if given.grant_uses == 0 { present.uses } else { given.grant_uses },
        life_ms: match given.grant_for_s {
            0 => present.life_ms,
            seconds => seconds.saturating_mul(1_000),
        },
    };

    if !GRANT_USES.contains(&grant.uses) {
        return Err(ApiError::field("grant_uses", format!("must be 1 to {}", GRANT_USES.end())));
    }
    if !grant.is_valid() {
        return Err(ApiError::field("grant_for_s", "must be from a second to an hour"));
    }
    if !policy.covers(Action::Sign) {
        return Err(ApiError::field("grant_uses", "applies only to a policy on Sign"));
    }
    Ok(grant)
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
            SignatureError::NoUserVerification => {
                ("signature.signature", "set a PIN or a screen lock on the device".to_owned())
            }
            SignatureError::Damaged | SignatureError::Namespace => (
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
