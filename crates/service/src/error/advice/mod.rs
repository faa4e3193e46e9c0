//! Maps each refusal to one sentence that tells the caller what to do next.
//!
//! RPC names (`EnableKey`) and field names (`force`) are written in backticks, so that the CLI can replace them with
//! its own commands and flags.

use conclave_core::access::roles::{Action, Role};
use conclave_core::keys::lifecycle::{Allowed, DeletionPolicyError, KeyAction, KeyState};
use conclave_core::machine::outcome::{
    CeremonyProblem, KeyKindProblem, ObjectKind, Refusal, VersionToggleRefusal, join_with_or,
};
use std::borrow::Cow;

/// Returns the next step to suggest to a caller whose request was refused.
pub(crate) fn after(refusal: &Refusal) -> Cow<'static, str> {
    Cow::Borrowed(match refusal {
        Refusal::CredentialInvalid => {
            "use a valid token or client certificate; an Administrator can create one"
        }
        Refusal::FeatureLevel { .. } => "upgrade all nodes to one release, then try again",
        Refusal::CredentialExpired => "ask an Administrator for a new token",
        Refusal::RequestIdReused => "use a new request id for a new request",
        Refusal::RequestTooOld { .. } => {
            "check what the request did, then send it with a new request id"
        }
        Refusal::PermissionDenied { action } => return Cow::Owned(after_denial(*action)),
        Refusal::WrongCaller => {
            "call with an operator certificate of this cluster: `client_cert`, `client_key`"
        }
        Refusal::InSession => {
            "do it with a token or a client certificate: `token_file`, `client_cert`"
        }
        Refusal::SelfGrant => "ask another Administrator or Manager",
        Refusal::GrantNotHeld { .. } => "ask an Administrator to bind the role",
        Refusal::NotInitialized => {
            "initialize it: `Init`; then unseal it with its shares: `SubmitShare`"
        }
        Refusal::AlreadyInitialized => "unseal it with its shares: `SubmitShare`",
        Refusal::OldEpoch { .. } => "use a share of the current epoch",
        Refusal::CeremonyElsewhere { .. } | Refusal::CeremonyOver => "submit the shares again",
        Refusal::Ceremony(problem) => after_ceremony(*problem),
        Refusal::ThresholdNotMet { .. } => "submit the missing shares",
        Refusal::ShareRepeated { .. } => "give the share of another custodian",
        Refusal::AgreedBefore => "ask another principal to approve it",
        Refusal::NoApprover { .. } => {
            "ask an approver who had both before; or withdraw the request, then give the command again"
        }
        Refusal::NotAccepted { .. } => {
            "use an older credential, or ask the approvers to accept you: `AcceptApprovers`"
        }
        Refusal::NothingToAccept => "see what lacks acceptance now: `ListUnacceptedApprovers`",
        Refusal::Unsigned => "sign the approval with one of your signing keys: `signature`",
        Refusal::SignatureInvalid => {
            "sign the request as it is now, with a signing key that you had before it was made"
        }
        Refusal::ApprovalOver { .. } => "if you still need the command, give it again",
        Refusal::TooFewApprovers { .. } => {
            "bind the role to more principals: `BindRole`; signed approvals need a signing key for each: `AddCredential`; those newer than the present policy must be accepted: `AcceptApprovers`"
        }
        Refusal::IssuerName => "choose another name for the issuer, without a colon",
        Refusal::PolicyStays => "include all actions of the present policy",
        Refusal::NoPolicyHere => "choose cluster, instance:I or key:K",
        Refusal::ApprovalLife => "choose 1h to 90d",
        Refusal::NotFound { .. } => "check the name or id",
        Refusal::AlreadyExists { .. } => "choose another name",
        Refusal::KeyState { state, action, allowed } => after_key_state(*state, *action, *allowed),
        Refusal::KeyKind { problem } => match problem {
            KeyKindProblem::Secret => "export it: `ExportKey`; or use another key",
            KeyKindProblem::Algorithm => "use a key whose algorithm supports it",
            KeyKindProblem::NotExportable => {
                "create or import a key that is exportable: `exportable`"
            }
            KeyKindProblem::Imported => "import the new version: `ImportKey` with `into`",
            KeyKindProblem::Generated => "rotate it: `RotateKey`",
        },
        Refusal::InstanceClosing { .. } => "reopen the instance first: `ReopenInstance`",
        Refusal::Expired => "create a new key; an expired one can still be purged",
        Refusal::WindowOver { .. } => "nothing brings it back; create a new key",
        Refusal::Retention { .. } => {
            "let the principal that registered the resource unregister it: `GetImpact`"
        }
        Refusal::Registered { .. } => "see `GetImpact`; unregister them, or delete with `force`",
        Refusal::VersionSwitch { problem: VersionToggleRefusal::Newest, .. } => {
            "rotate the key first, or disable the whole key"
        }
        Refusal::VersionSwitch { .. } => "nothing is needed",
        Refusal::TooEarly { .. } => "wait until then, and try again",
        Refusal::NotDue => "wait until it is due, or rotate by hand",
        Refusal::NotEmpty { what: ObjectKind::Ring } => {
            "move or delete its keys; `force` moves destroyed ones to the ring default"
        }
        Refusal::NotEmpty { .. } => {
            "delete its keys first; destroyed ones past their purge floor are purged with it if you have the role KeyPurge"
        }
        Refusal::Permanent { .. } => "use another one",
        Refusal::PolicyInvalid(problem) => after_policy(*problem),
        Refusal::RotationPeriod => "choose 1 to 730 days",
        Refusal::ExpiryInThePast => "give a date in the future",
        Refusal::RoleScope { .. } => "bind it in the cluster as a whole",
        Refusal::VersionDisabled { .. } => "enable the version first: `SetVersionEnabled`",
        Refusal::VersionLimit => "create a new key and move to it",
        Refusal::Limit { .. } => "stay within the limit, or remove some first",
        Refusal::NodeRemoved { .. } => "give the new node another number",
        Refusal::TimeHeld => {
            "put the clocks of the nodes right; if they are, an Administrator says so: `AcceptTime`"
        }
        Refusal::NotReadmitted { .. } => "custodians unseal the node: `SubmitShare`",
        Refusal::NotProven => "use another node, or have custodians unseal this one: `SubmitShare`",
        Refusal::Superseded => "send the request again with the same request id",
    })
}

/// Returns the advice after a permission denial: which role to request, and from whom.
fn after_denial(action: Action) -> String {
    // Suggest the least privileged role that permits the action.
    let Some(role) = action.permitted_by().next() else { return String::new() };
    format!(
        "ask {} to bind the role {role}: `BindRole`",
        join_with_or(role.granted_by().map(with_article))
    )
}

fn with_article(role: Role) -> String {
    let name = role.to_string();
    let article = if name.starts_with(['A', 'E', 'I', 'O', 'U']) { "an" } else { "a" };
    format!("{article} {name}")
}

/// Returns the advice for an action that the key's lifecycle state does not allow.
fn after_key_state(state: KeyState, action: KeyAction, allowed: Allowed) -> &'static str {
    use KeyAction as A;
    use KeyState::{Deactivated, Destroyed, Disabled, Enabled, PendingDeletion};
    let may = |wanted: KeyAction| allowed.actions().any(|action| action == wanted);
    match (state, action) {
        (Enabled, A::Enable) | (Disabled, A::Disable) => {
            "nothing is needed: the key is in this state already"
        }
        (Enabled | Disabled | Deactivated, A::Restore | A::CancelDeletion | A::DeleteNow) => {
            "nothing is needed: no deletion is under way"
        }
        (Enabled | Disabled | Deactivated, A::Purge) => "request deletion first: `DeleteKey`",
        (Enabled, _) => "see what is allowed in this state",
        (Disabled, _) => "enable the key first: `EnableKey`",
        (Deactivated, A::Disable) => "nothing is needed: it protects no new data any more",
        (Deactivated, _) => "it has expired; create a new key for new data",
        (PendingDeletion, A::Delete) => "nothing is needed: deletion is requested already",
        (PendingDeletion, A::DeleteNow) => {
            "wait: the policy of the key does not let the grace period be skipped"
        }
        (PendingDeletion, A::Purge) => {
            "wait until it is destroyed, or skip the grace period: `DeleteNow`"
        }
        (PendingDeletion, _) => "take the deletion back first: `CancelDeletion`",
        (Destroyed, A::Delete | A::DeleteNow) => "nothing is needed: the key is deleted already",
        (Destroyed, _) if may(A::Restore) => "restore the key first: `RestoreKey`",
        (Destroyed, _) => "nothing but purge is left: `PurgeKey`",
    }
}

fn after_ceremony(problem: CeremonyProblem) -> &'static str {
    use CeremonyProblem as P;
    match problem {
        P::NotRunning => "see what is under way: `Status`",
        P::RenewalRuns => {
            "let it finish, or have a custodian cancel it; see how far it is: `Status`"
        }
        P::RecoveryRuns => "wait until it is over, or stop it: `StopRecovery`",
        P::UnsealRuns => "finish the unseal: `SubmitShare`; then give this share again",
        P::CustodiansDone => "nothing is needed; see how far it is: `Status`",
        P::NoNewShare => {
            "use your new share; its first line must have the new epoch that this shows: `Status`"
        }
        P::NotValidYet => "use an old share until all new ones are proven",
        P::TooFewProofs => "let more of the new custodians prove their shares",
        P::CancelsTooOften => "let another custodian cancel it",
        P::RequestExpiresFirst => {
            "withdraw the request, give its command again, and name the new request"
        }
        P::Excluded => "let the other custodians give theirs",
        P::StartedAnother => {
            "if that was not you, warn the other custodians: somebody has your share; otherwise let another custodian start this one"
        }
        P::NoManager => "ask such a Manager, or as many custodians as it takes to unseal",
        P::NoCommandKey => "give the shares once, even if no node is sealed: `SubmitShare`",
    }
}

fn after_policy(problem: DeletionPolicyError) -> &'static str {
    match problem {
        DeletionPolicyError::RestoreAfterPurge => "shorten the restore window, or purge later",
        DeletionPolicyError::FloorAfterPurge => "lower the purge floor, or purge later",
        DeletionPolicyError::TooLong => "check the unit: 30s 15m 72h 30d",
        DeletionPolicyError::UnderFloor { .. } => {
            "lengthen grace or restore window; an Administrator sets the floor"
        }
        DeletionPolicyError::Shortened => {
            "give windows that are as long or longer, and nothing else"
        }
    }
}

#[cfg(test)]
mod tests;
