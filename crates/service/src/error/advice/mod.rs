//! Maps each refusal to one sentence that tells the caller what to do next.
//!
//! RPC names (`EnableKey`) and field names (`force`) are written in backticks, so that the CLI can replace them with
//! its own commands and flags.

use conclave_core::access::roles::{Action, Role};
use conclave_core::keys::lifecycle::{Allowed, DeletionPolicyError, KeyAction, KeyState};
use conclave_core::machine::outcome::IssuerProblem;
use conclave_core::machine::outcome::{
    CeremonyProblem, KeyKindProblem, ObjectKind, PreconditionProblem, Refusal, RestrictionProblem,
    TransitProblem, VersionToggleRefusal, join_with_or,
};
use conclave_formats::values::shell;
use std::borrow::Cow;

const ASK_FOR_ACTION: &str =
    "use other credentials, or ask a Manager or an Administrator to grant you the action";

/// Returns the next step to suggest to a caller whose request was refused.
pub(crate) fn after(refusal: &Refusal) -> Cow<'static, str> {
    Cow::Borrowed(match refusal {
        Refusal::CredentialInvalid => {
            "use a valid token or client certificate; an Administrator can create one, which may need approval first, and a recovery token works only after its delay"
        }
        Refusal::FeatureLevel { .. } => {
            "upgrade all nodes to a release that supports the operation, then retry"
        }
        Refusal::CredentialExpired => "ask an Administrator for a new token",
        Refusal::RequestIdReused => "use a new request ID for each new request",
        Refusal::RequestTooOld { .. } => {
            "check whether the request took effect; if not, retry with a new request ID"
        }
        Refusal::PermissionDenied { action } => return Cow::Owned(after_denial(*action)),
        Refusal::Suspended { .. } => {
            "ask an Administrator, or an approver under dual control, to end the suspension: `ResumePrincipal`"
        }
        Refusal::OwnRemoval => "ask the requester to withdraw it, or another approver to reject it",
        Refusal::Restriction(problem) => after_restriction(problem),
        Refusal::WrongCaller => {
            "initialize with an operator certificate: `client_cert`, `client_key`; for anything else, use a principal's token: `token_file`"
        }
        Refusal::InSession => {
            "authenticate with a token or a client certificate: `token_file`, `client_cert`"
        }
        Refusal::GrantsLocked => "cancel the deletion first: `CancelDeletion`",
        Refusal::KeyNotAdmitted => "see the rules of the instance: `GetInstance`",
        Refusal::SyncTooEarly { .. } => "retry when the hour has passed",
        Refusal::SelfGrant => "ask another Administrator or Manager",
        Refusal::GrantNotHeld { .. } => "ask an Administrator to bind the role",
        Refusal::NotInitialized => {
            "initialize the cluster: `Init`; then unseal it with its shares: `SubmitShare`"
        }
        Refusal::AlreadyInitialized => "unseal the cluster with its shares: `SubmitShare`",
        Refusal::OldEpoch { .. } => "use a share of the current epoch",
        Refusal::CeremonyElsewhere { .. } | Refusal::CeremonyOver => "submit the shares again",
        Refusal::Ceremony(problem) => after_ceremony(*problem),
        Refusal::ThresholdNotMet { .. } => "submit the missing shares",
        Refusal::ShareRepeated { .. } => {
            "this share already counts; another custodian must submit theirs"
        }
        Refusal::AgreedBefore => "ask another principal to approve the request",
        Refusal::NoApprover { .. } => {
            "ask an approver who had both before the request was made; or withdraw the request and run the command again"
        }
        Refusal::NotAccepted { .. } => {
            "use an older credential, or ask the approvers to accept you: `AcceptApprovers`"
        }
        Refusal::NothingToAccept => {
            "list the roles and credentials that await acceptance: `ListUnacceptedApprovers`"
        }
        Refusal::Unsigned => "sign the approval with one of your signing keys: `signature`",
        Refusal::SecurityKeyRequired => {
            "sign with a security key that you registered before the request was made"
        }
        Refusal::SignatureInvalid => {
            "sign the current request with a signing key that you registered before the request was made"
        }
        Refusal::ApprovalOver { state } if matches!(state.as_str(), "executed" | "granted") => {
            "the request has been approved, so it needs no further decision and no new request"
        }
        Refusal::ApprovalOver { .. } => {
            "to create a new approval request, run the original command again"
        }
        Refusal::TooFewApprovers { .. } => {
            "bind the role to more principals: `BindRole`; for signed approvals, add a signing key to each, or a security key if required: `AddCredential`; for an instance or a key, accept approvers who are newer than its policy: `AcceptApprovers`"
        }
        Refusal::Issuer(problem) => after_issuer(problem),
        Refusal::IssuerName => "choose another name for the issuer, without a colon",
        Refusal::PolicyStays => {
            "set a policy that covers the same actions and is at least as strict"
        }
        Refusal::NoPolicyHere => "use the scope cluster, instance:NAME or key:KEY",
        Refusal::ApprovalLife => "choose 1h to 90d",
        Refusal::NotFound { what: ObjectKind::Key | ObjectKind::Ring | ObjectKind::Instance } => {
            "check the name, the selected instance (`instance`), and that your roles cover it"
        }
        Refusal::NotFound { .. } => "check the name or ID",
        Refusal::AlreadyExists { what: ObjectKind::Alias } => {
            "choose another name, or look up the live or deleted key that has this alias"
        }
        Refusal::AlreadyExists { what: ObjectKind::ObjectIdentifier } => {
            "use another key ring, because an object keeps its identifier until it is purged; a key's ID is taken in every ring"
        }
        Refusal::AlreadyExists { .. } => "choose another name",
        Refusal::NameTaken { holder } => {
            return Cow::Owned(format!(
                "use that object, or choose another name; to move the name, run: {}",
                shell::move_name_command("NAME", holder, "KEY")
            ));
        }
        Refusal::KeyState { state, action, allowed } => after_key_state(*state, *action, *allowed),
        Refusal::KeyKind { problem } => match problem {
            KeyKindProblem::Secret => "export the secret: `ExportKey`; or use another key",
            KeyKindProblem::Algorithm => {
                "use a key whose algorithm supports the operation; see this key's algorithm: `GetKey`"
            }
            KeyKindProblem::NotExportable => {
                "create or import a key that is exportable: `exportable`"
            }
            KeyKindProblem::Imported => "import the new version with `into`: `ImportKey`",
            KeyKindProblem::AwaitsImport => "import the material with `into`: `ImportKey`",
            KeyKindProblem::ImportedBefore => {
                "use the key that has the material, or have its owner wrap it under new parameters: `CreateImportParams`"
            }
            KeyKindProblem::CacheOff => "allow clients to cache branch keys: `SetCacheAge`",
            KeyKindProblem::NoObject => "use a key that was created through KMIP",
            KeyKindProblem::ObjectBytes => {
                "let the KMIP client create a new object, or replace it with ReKey"
            }
            KeyKindProblem::ObjectUsage => "use an AES object whose usage mask has the operation",
            KeyKindProblem::ObjectInactive => {
                "let the KMIP client activate it, or undo its revocation: `UpdateObject`"
            }
            KeyKindProblem::ObjectActivated => "see its status: `GetKey`",
            KeyKindProblem::ObjectNotStarted => {
                "wait for that date, or let the KMIP client change it"
            }
            KeyKindProblem::ObjectEnded => {
                "let the KMIP client send ReKey with an Offset or new dates, or remove the date: `UpdateObject`"
            }
            KeyKindProblem::ObjectDateFinal => {
                "create a new object, or undo the deactivation: `UpdateObject`"
            }
            KeyKindProblem::ObjectDateOrder | KeyKindProblem::ReplacementEnded => {
                "choose other dates; see those of an existing object: `GetKey`"
            }
            KeyKindProblem::ReplacementExportable => {
                "ask for a replacement that is not exportable, or create a separate object"
            }
            KeyKindProblem::ObjectReplaced => {
                "use its replacement, which its attribute Link names: `GetKey`"
            }
            KeyKindProblem::FixedAttribute => "change another attribute, or create a new object",
            KeyKindProblem::ChosenIv => "omit the IV, so that the node generates one",
            KeyKindProblem::CacheUnderLimit => {
                "use an aes-256-gcm-siv key that has no usage limit, or message format 2, which then makes a call for each message"
            }
            KeyKindProblem::CacheUnderApproval => {
                "use a key whose uses need no approval, or message format 2, which then makes a call for each message"
            }
            KeyKindProblem::MaterialExpired => {
                "import the same material again with ImportKeyMaterial of the AWS KMS API, or set a later date: `SetKeyExpiry`"
            }
            KeyKindProblem::HoldsCopy => "export the key that first received the material instead",
            KeyKindProblem::ExportLocked => {
                "use the key in Conclave, or create another key that is exportable"
            }
            KeyKindProblem::SecretNeedsExport => {
                "disable the secret instead, or remove the roles that can export it"
            }
            KeyKindProblem::PublicOnly => {
                "ask the owner of the private key, or import that key with `into`: `ImportKey`"
            }
            KeyKindProblem::NeedsPrivateKey => "import the private key instead: `ImportKey`",
            KeyKindProblem::Generated => "rotate the key instead: `RotateKey`",
        },
        Refusal::InstanceClosing { .. } => "reopen the instance first: `ReopenInstance`",
        Refusal::Expired => "create a new key; the expired key can still be deleted and purged",
        Refusal::WindowOver { .. } => "the deletion is permanent; create a new key or instance",
        Refusal::Retention { .. } => {
            "ask the principal that registered each resource to unregister it; list the resources: `GetImpact`"
        }
        Refusal::Registered { .. } => {
            "unregister the resources, or delete with `force`; list them: `GetImpact`"
        }
        Refusal::VersionSwitch { problem: VersionToggleRefusal::Newest, .. } => {
            "rotate the key first, or disable the whole key"
        }
        Refusal::VersionSwitch { .. } => "no action is needed",
        Refusal::TooEarly { .. } => "send a new request after that time",
        Refusal::NotDue => "no action is needed; the cluster will run the operation when it is due",
        Refusal::NotEmpty { what: ObjectKind::Ring } => {
            "move or delete its keys; `force` moves destroyed keys to the default key ring"
        }
        Refusal::NotEmpty { .. } => {
            "delete its keys first; if you have the KeyPurge role, destroyed keys past their purge floor will be purged with the instance"
        }
        Refusal::Permanent { .. } => "leave the default in place; it can stay empty",
        Refusal::PolicyInvalid(problem) => after_policy(*problem),
        Refusal::RotationPeriod => {
            "choose 1 to 2560 days, or at most 730 until all nodes are upgraded"
        }
        Refusal::ExpiryInThePast => "choose a date in the future",
        Refusal::RoleScope { .. } => "bind the role with the scope cluster",
        Refusal::VersionDisabled { .. } => "enable the version first: `SetVersionEnabled`",
        Refusal::VersionTooOld { .. } => {
            "use a newer version, or lower the minimum in the key's transit configuration: `min_version`"
        }
        Refusal::Transit(TransitProblem::Trimmed) => {
            "the older versions are trimmed; unless they are erased, cancel the trim first: `TrimKey`"
        }
        Refusal::Transit(_) => "read the key's versions and transit settings: `GetKey`",
        Refusal::VersionLimit { limit: Some(conclave_core::limits::MAX_VERSIONS_PER_KEY) } => {
            "create a new key, or trim old versions that no stored data key or backup needs, which makes room once they are erased: `trim_below`"
        }
        Refusal::VersionLimit { .. } => {
            "trim old versions that no stored data key or backup needs (`trim_below`), which makes room once they are erased, or raise the key's limit (--max-versions): `SetVersionLimit`"
        }
        Refusal::VersionLimitRange { .. } => {
            "choose a limit in that range; for a lower one, trim old versions that no stored data key or backup needs, and wait until they are erased"
        }
        Refusal::Limit { .. } => "stay within the limit, or remove unused entries first",
        Refusal::NodeRemoved { .. } => "give the new node a different node ID",
        Refusal::Precondition(problem) => after_precondition(problem),
        Refusal::TimeHeld => {
            "correct the nodes' clocks; if they are correct, have an Administrator accept the jump: `AcceptTime`"
        }
        Refusal::NotReadmitted { .. } => "have the custodians unseal the node: `SubmitShare`",
        Refusal::NotProven => "use another node, or have custodians unseal this one: `SubmitShare`",
        Refusal::Superseded => "retry with the same request ID",
    })
}

/// Returns the advice after a permission denial: which role to request, and from whom.
fn after_denial(action: Action) -> String {
    // Suggest the least privileged role that permits the action.
    let Some(role) = action.suggested_role() else { return String::new() };
    format!("{} to grant you {role}: `BindRole`", ask_for(role, "in this scope"))
}

/// Begins the advice to ask one of the principals who may grant `role`. `place` says where the role is needed.
pub(crate) fn ask_for(role: Role, place: &str) -> String {
    format!(
        "use credentials with such a role {place}, or ask {} other than yourself",
        join_with_or(role.granted_by().map(with_article))
    )
}

/// Whether `next` is the advice that follows from the denial of `action` alone, and not a handler's own.
pub(crate) fn is_for_any_denial(next: &str, action: Action) -> bool {
    next == ASK_FOR_ACTION || next == after_denial(action)
}

fn after_precondition(problem: &PreconditionProblem) -> &'static str {
    use PreconditionProblem as P;
    match problem {
        P::NotAMember(_) => "list the members: `Status`",
        P::EmptySite(_) => "list the members and their sites: `Status`",
        P::HoldsKeys(_) => "give the witness a new node ID",
        P::NotAVoter(_) => "promote the node first: `ChangeMember`",
        P::Witness(_) => "name a node that holds keys",
        P::Replaced(_)
        | P::DeletionForbidden
        | P::ObjectActive
        | P::PlainImport
        | P::ExcludedShares => {
            "reject the request; if the change is still wanted, its requester can make a new one"
        }
        P::PrincipalDisabled => "create a new principal",
    }
}

fn after_issuer(problem: &IssuerProblem) -> &'static str {
    match problem {
        IssuerProblem::CannotVote | IssuerProblem::OwnCredential => {
            "authenticate with a token or a client certificate: `token_file`, `client_cert`"
        }
        IssuerProblem::PatternForm => "end the pattern with `:*` or `/*`, or name one subject",
        IssuerProblem::Overlap { .. } => {
            "choose a subject or pattern that does not overlap it, or revoke it first: `RevokeCredential`"
        }
        IssuerProblem::SharedKey { .. } => {
            "store each issuer's own keys, since only one issuer of a URL can have them fetched; to change the existing issuer, add it again under its name: `AddIssuer`"
        }
        IssuerProblem::LocksOutApprovers { .. } => {
            "give them a token or a certificate, and have their policy accept it: `AcceptApprovers`; or revoke their subjects: `RevokeCredential`"
        }
    }
}

fn after_restriction(problem: &RestrictionProblem) -> &'static str {
    use RestrictionProblem as P;
    match problem {
        P::ActionExcluded { .. } => ASK_FOR_ACTION,
        P::ContextMismatch { .. } => {
            "pass these pairs as the encryption context of AWS KMS, or as associated data that is a JSON object of strings"
        }
        P::NeedsUnrestricted { .. } | P::NotHeld { .. } => {
            "ask a Manager or an Administrator whose binding is not narrowed"
        }
        P::Empty => "name an action or a pair, or bind the whole role",
        P::NotOfRole { .. } => "leave the action out, or choose a role that permits it",
        P::ActionWithoutContext { .. } | P::UnusedCondition => {
            "bind the actions that have no encryption context separately, without a condition"
        }
        P::DelegatesGranting => {
            "leave the action out, and bind the role Manager instead: `BindRole`"
        }
        P::PartOfDocument => {
            "remove the whole grant or policy: `RevokeGrant`, `RemoveAccessPolicy`"
        }
        P::TooLarge => "use fewer or shorter pairs, or one principal for each set of pairs",
    }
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
            "no action is needed: the key is already in this state"
        }
        (Enabled | Disabled | Deactivated, A::Restore | A::CancelDeletion) => {
            "no action is needed: the key is not being deleted"
        }
        (Enabled | Disabled | Deactivated, A::DeleteNow | A::Purge) => {
            "request deletion first: `DeleteKey`"
        }
        (Enabled, _) => "use one of the allowed actions",
        (Disabled, _) => "enable the key first: `EnableKey`",
        (Deactivated, A::Disable) => {
            "no action is needed: the key has expired and no longer encrypts"
        }
        (Deactivated, _) => "the key has expired; create a new key for new data",
        (PendingDeletion, A::Delete) => "no action is needed: deletion has already been requested",
        (PendingDeletion, A::DeleteNow) => {
            "wait for the grace period to expire; the key's policy does not allow skipping it"
        }
        (PendingDeletion, A::Purge) => {
            "wait until the key is destroyed, or skip the grace period: `DeleteNow`"
        }
        (PendingDeletion, A::Restore) => {
            "the key is not destroyed yet; to keep it: `CancelDeletion`"
        }
        (PendingDeletion, _) => "cancel the deletion first: `CancelDeletion`",
        (Destroyed, A::Delete | A::DeleteNow) => "no action is needed: the key is already deleted",
        (Destroyed, _) if may(A::Restore) => "restore the key first: `RestoreKey`",
        (Destroyed, _) => "the key cannot be restored and can only be purged: `PurgeKey`",
    }
}

fn after_ceremony(problem: CeremonyProblem) -> &'static str {
    use CeremonyProblem as P;
    match problem {
        P::NotRunning => "check which ceremonies are in progress: `Status`",
        P::RenewalRuns => {
            "wait for the ceremony to finish, or have a custodian cancel it; check its progress: `Status`"
        }
        P::RecoveryRuns => "wait for that recovery to finish, or stop it: `StopRecovery`",
        P::UnsealRuns => "finish the unseal: `SubmitShare`; then submit this share again",
        P::CustodiansDone => "no action is needed; check the progress: `Status`",
        P::NoNewShare => {
            "use your new share; its first line must name the new epoch, shown in the status: `Status`"
        }
        P::NotValidYet => "use an old share until all new shares have been verified",
        P::TooFewProofs => "have more of the new custodians verify their shares",
        P::CancelsTooOften => "ask another custodian to cancel the ceremony",
        P::RequestExpiresFirst => {
            "withdraw the approval request, run its command again, and use the new request's ID"
        }
        P::NoPolicy => "name the instance that has the policy, or recover an Administrator instead",
        P::AppointeeCannotSign => {
            "have each appointee prepare their credentials with a signing key, or a security key if the policy requires one"
        }
        P::InvalidNames => "see the rules for names: conclave manual reference/names",
        P::InvalidPlan => "check the cluster file: conclave setup check FILE",
        P::NameAssigned => {
            "see the recorded name, and tell the operator if it is not yours: `Drill`"
        }
        P::TooFewAppointees => "appoint more people in the same recovery",
        P::Excluded => "ask the other custodians to submit their shares",
        P::StartedAnother => {
            "if you did not start that recovery, warn the other custodians that your share is compromised; otherwise ask another custodian to start this one"
        }
        P::NoManager => "ask such a Manager, or a threshold of custodians, to stop the recovery",
        P::NoCommandKey => "submit the shares once, even if no node is sealed: `SubmitShare`",
    }
}

fn after_policy(problem: DeletionPolicyError) -> &'static str {
    match problem {
        DeletionPolicyError::RestoreAfterPurge => {
            "shorten the restore window, or lengthen the automatic purge delay"
        }
        DeletionPolicyError::FloorAfterPurge => {
            "lower the purge floor, or lengthen the automatic purge delay"
        }
        DeletionPolicyError::TooLong => "check the unit: 30s 15m 72h 30d",
        DeletionPolicyError::UnderFloor { .. } => {
            "lengthen the grace period or the restore window; an Administrator sets the floor"
        }
        DeletionPolicyError::Shortened => {
            "specify only periods that are at least as long as the current ones"
        }
    }
}

#[cfg(test)]
mod tests;
