//! The reasons for refusing a command, in order of precedence.

use super::ceremony_refusal::CeremonyProblem;
use super::issuer_refusal::IssuerProblem;
use super::precondition_refusal::PreconditionProblem;
use super::refusal_details::{
    KeyKindProblem, LimitKind, ObjectKind, ReadmissionRefusal, TransitProblem, VersionToggleRefusal,
};
use super::restriction_refusal::RestrictionProblem;
use super::team_refusal::TeamProblem;
use crate::access::roles::{Action, Role};
use crate::approvals::entitlement::EntitlementKind;
use crate::ids::{CeremonyId, KeyId, MemberId};
use crate::keys::lifecycle::{Allowed, DeletionPolicyError, KeyAction, KeyState};
use crate::limits;
use crate::machine::consequences::Consequences;
use conclave_formats::Reason;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};

/// Why a command was refused. If several reasons apply, the first one listed here is returned. Objects that belong to a
/// key (version, alias, registration, destination key ring) are looked up only if the key's state allows the action;
/// otherwise the refusal reports the state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Refusal {
    /// The cluster's upgrade is unfinished. This is checked before the command enters the log.
    #[error("this operation requires feature level {needed}, but the cluster is at level {level}")]
    #[n(35)]
    FeatureLevel {
        /// The feature level that the command needs.
        #[n(0)]
        needed: u32,
        /// The level of the cluster.
        #[n(1)]
        level: u32,
    },
    /// The command signature is missing, invalid or expired. The caller's credential was not checked.
    #[error("the command has no valid signature from an unsealed node")]
    #[n(50)]
    NotProven,
    /// The credential is unknown, revoked, of another principal, or its principal is disabled.
    #[error("the credential is not valid (unknown, revoked, or its principal is disabled)")]
    #[n(0)]
    CredentialInvalid,
    /// The credential has expired.
    #[error("the credential has expired")]
    #[n(1)]
    CredentialExpired,
    /// The request id was already used with a different request body.
    #[error("this request ID was already used for a different request")]
    #[n(2)]
    RequestIdReused,
    /// The request id may have been evicted from the idempotency table.
    #[error(
        "the request is too old to retry safely: request IDs up to log index {floor} are no longer recorded"
    )]
    #[n(3)]
    RequestTooOld {
        /// The log index up to which idempotency records were evicted.
        #[n(0)]
        floor: u64,
    },
    /// The caller is suspended.
    #[error("your principal is suspended, so {} is not permitted", action.activity())]
    #[n(64)]
    Suspended {
        /// The action.
        #[n(0)]
        action: Action,
    },
    /// No role permits the action.
    #[error("{} requires the action {action}, from {}", action.activity(), one_of(action.permitted_by()))]
    #[n(4)]
    PermissionDenied {
        /// The action.
        #[n(0)]
        action: Action,
    },
    /// This kind of caller cannot submit the command.
    #[error("this operation requires an operator certificate of the cluster")]
    #[n(5)]
    WrongCaller,
    /// A session cannot create credentials, or a stolen session could be turned into lasting access.
    #[error("credentials cannot be created from a sign-in session")]
    #[n(52)]
    InSession,
    /// Principals cannot change their own role bindings or group memberships.
    #[error("you cannot change your own roles or groups")]
    #[n(6)]
    SelfGrant,
    /// The caller holds no role that may grant this role.
    #[error("your roles do not permit granting the {role} role")]
    #[n(7)]
    GrantNotHeld {
        /// The role.
        #[n(0)]
        role: Role,
    },
    /// The role cannot be bound in so narrow a scope.
    #[error("the {role} role cannot be bound in this scope")]
    #[n(8)]
    RoleScope {
        /// The role.
        #[n(0)]
        role: Role,
    },
    /// A narrowed binding of the caller does not permit this, or a new restriction is invalid.
    #[error("{0}")]
    #[n(61)]
    Restriction(#[n(0)] RestrictionProblem),
    /// The caller has already approved, or is the requester and need not sign.
    #[error("you made this request or have already approved it, so you cannot add an approval")]
    #[n(36)]
    AgreedBefore,
    /// The caller is not an eligible approver of the request.
    #[error(
        "an approver needs the {role} role in the request's scope; both the role binding and the credential must be older than the request"
    )]
    #[n(37)]
    NoApprover {
        /// The role that approvers need.
        #[n(0)]
        role: Role,
    },
    /// A role or credential behind the caller's vote is newer than the policy and has not been accepted.
    #[error("the policy's approvers have not accepted {what}, which is newer than the policy")]
    #[n(54)]
    NotAccepted {
        /// The role or credential that needs acceptance.
        #[n(0)]
        what: EntitlementKind,
    },
    /// The request lacks only approvals that the caller cannot give.
    #[error(
        "your approval would not count, because the request needs approvers of another scope or group"
    )]
    #[n(71)]
    VoteAddsNothing,
    /// The CA key can make such a certificate for any principal.
    #[error(
        "a certificate cannot decide on this request unless its key is one of your signing keys"
    )]
    #[n(72)]
    UnpinnedCertificate,
    /// The request takes a role or a credential away from the caller.
    #[error("this request removes your own access, so you cannot reject, withdraw or stop it")]
    #[n(65)]
    OwnRemoval,
    /// The policy requires signed approvals.
    #[error("the approval policy requires signed approvals")]
    #[n(43)]
    Unsigned,
    /// The approval's signature is invalid, or its signing key is not older than the request.
    #[error(
        "the signature does not match this request, or the signing key was not registered to you before the request was made"
    )]
    #[n(44)]
    SignatureInvalid,
    /// The approval is signed with a passkey, which a policy does not allow.
    #[error("the approval policy does not allow passkeys")]
    #[n(75)]
    PasskeyNotAllowed,
    /// The approval is signed with an ordinary key, which a policy does not count.
    #[error("the approval policy requires a signature from a security key")]
    #[n(68)]
    SecurityKeyRequired,
    /// The approval request is no longer open.
    #[error("the approval request is no longer open: {state}")]
    #[n(38)]
    ApprovalOver {
        /// The state of the request.
        #[n(0)]
        state: String,
    },
    /// The cluster has no root key, or no unseal has confirmed its shares yet.
    #[error("the cluster is not initialized, or no unseal has confirmed its shares yet")]
    #[n(9)]
    NotInitialized,
    /// The root key exists and was confirmed by a first unseal.
    #[error("the cluster is already initialized and its shares are confirmed")]
    #[n(10)]
    AlreadyInitialized,
    /// The share or material belongs to an older epoch.
    #[error("the share is from epoch {given}; the cluster is at epoch {current}")]
    #[n(11)]
    OldEpoch {
        /// Epoch of the share.
        #[n(0)]
        given: u32,
        /// Epoch of the cluster.
        #[n(1)]
        current: u32,
    },
    /// Another node collects the shares.
    #[error("another node is collecting the shares for the ceremony in progress")]
    #[n(12)]
    CeremonyElsewhere {
        /// The member id of the collecting node.
        #[n(0)]
        collector: MemberId,
        /// The running ceremony.
        #[n(1)]
        ceremony: CeremonyId,
    },
    /// The ceremony has expired or was replaced.
    #[error("the ceremony has expired or was replaced")]
    #[n(13)]
    CeremonyOver,
    /// A rekey, wrapping-key rotation or custodian recovery does not allow this step.
    #[error("{0}")]
    #[n(53)]
    Ceremony(
        #[n(0)]
        #[from]
        CeremonyProblem,
    ),
    /// Fewer distinct shares were combined than the threshold requires.
    #[error("too few distinct shares of this epoch: got {given}, the threshold is {needed}")]
    #[n(14)]
    ThresholdNotMet {
        /// How many different shares of the epoch were named.
        #[n(0)]
        given: u8,
        /// The number of shares needed.
        #[n(1)]
        needed: u8,
    },
    /// The share was recorded before.
    #[error("share {index} was already submitted")]
    #[n(15)]
    ShareRepeated {
        /// The index of the share.
        #[n(0)]
        index: u8,
        /// The indexes of the shares recorded so far.
        #[n(1)]
        accepted: BTreeSet<u8>,
        /// The number of shares needed.
        #[n(2)]
        needed: u8,
    },
    /// An object that the command names does not exist.
    #[error("{what} not found")]
    #[n(16)]
    NotFound {
        /// The kind of the missing object.
        #[n(0)]
        what: ObjectKind,
    },
    /// An object with this name or id already exists.
    #[error("{what} already exists")]
    #[n(17)]
    AlreadyExists {
        /// The kind of the object.
        #[n(0)]
        what: ObjectKind,
    },
    /// The state of the key, or its policy in this state, does not allow the action.
    #[error(
        "the key is {state}; {action} is not allowed in this state (allowed: {})",
        allowed.list(", ")
    )]
    #[n(18)]
    KeyState {
        /// The key's state.
        #[n(0)]
        state: KeyState,
        /// The refused action.
        #[n(1)]
        action: KeyAction,
        /// The actions that the state allows.
        #[n(2)]
        allowed: Allowed,
    },
    /// The key's policy allows no new role bindings on it while its deletion is pending.
    #[error("roles cannot be granted on this key while its deletion is pending")]
    #[n(56)]
    GrantsLocked,
    /// The instance's rules forbid this kind of key, or this way of importing it.
    #[error("the rules of the instance do not allow creating or importing this key")]
    #[n(57)]
    KeyNotAdmitted,
    /// The key's subscribers were notified of its state a short time ago.
    #[error("the key's subscribers were notified less than an hour ago")]
    #[n(58)]
    SyncTooEarly {
        /// The earliest time at which the command is allowed, in cluster time.
        #[n(0)]
        from_ms: u64,
    },
    /// The key's type or origin does not support the action.
    #[error("the key {problem}")]
    #[n(51)]
    KeyKind {
        /// The restriction that applies.
        #[n(0)]
        problem: KeyKindProblem,
    },
    /// The instance is closing and allows no operations.
    #[error("the instance is closing: no key in it can be used or changed")]
    #[n(46)]
    InstanceClosing {
        /// Until when the instance can be reopened, in milliseconds since the Unix epoch.
        #[n(0)]
        ends_at_ms: u64,
    },
    /// The key has expired, which is permanent.
    #[error("the key has expired, so it cannot get a new expiry date")]
    #[n(19)]
    Expired,
    /// The window for restoring the key, or for reopening the instance, has passed.
    #[error("the window for restoring the key or reopening the instance has expired")]
    #[n(20)]
    WindowOver {
        /// When the window ended, in milliseconds since the Unix epoch.
        #[n(0)]
        over_ms: u64,
    },
    /// A registered resource has a retention, which prevents deletion even with `force`.
    #[error("the key cannot be deleted: it protects {} with a retention", resources(*registrations))]
    #[n(21)]
    Retention {
        /// The number of registrations with a retention.
        #[n(0)]
        registrations: u32,
    },
    /// Resources are registered for the key, so deleting it requires `force`.
    #[error("the key protects {}", resources(*registrations))]
    #[n(22)]
    Registered {
        /// The number of registered resources.
        #[n(0)]
        registrations: u32,
    },
    /// The key version is disabled.
    #[error("version {version} of the key is disabled")]
    #[n(23)]
    VersionDisabled {
        /// The version number.
        #[n(0)]
        version: u32,
    },
    /// The version is below the key's minimum version for the operation.
    #[error(
        "version {version} of the key is too old: its minimum version for this operation is {minimum}"
    )]
    #[n(59)]
    VersionTooOld {
        /// The version number.
        #[n(0)]
        version: u32,
        /// The oldest version that is allowed.
        #[n(1)]
        minimum: u32,
    },
    /// The key's transit settings would be inconsistent.
    #[error("{0}")]
    #[n(60)]
    Transit(#[n(0)] TransitProblem),
    /// The key has reached the maximum number of versions.
    #[error("the key has reached the limit of {} versions", .limit.unwrap_or(limits::VERSIONS_PER_KEY))]
    #[n(24)]
    VersionLimit {
        /// The key's limit; `None` for the default.
        #[n(0)]
        limit: Option<u32>,
    },
    /// The key version cannot be enabled or disabled as requested.
    #[error("version {version} {problem}")]
    #[n(25)]
    VersionSwitch {
        /// The version number.
        #[n(0)]
        version: u32,
        /// Why the version cannot be changed.
        #[n(1)]
        problem: VersionToggleRefusal,
    },
    /// A waiting period in the key's policy has not passed yet.
    #[error("{action} is not allowed yet")]
    #[n(26)]
    TooEarly {
        /// The refused action.
        #[n(0)]
        action: KeyAction,
        /// The earliest time at which the action is allowed, in milliseconds since the Unix epoch.
        #[n(1)]
        from_ms: u64,
    },
    /// The automatic action, such as a scheduled rotation, is not due.
    #[error("the automatic operation is not due, or is no longer needed")]
    #[n(27)]
    NotDue,
    /// The default instance and default key rings cannot be deleted, and the former cannot be renamed.
    #[error("the {what} `default` cannot be deleted")]
    #[n(28)]
    Permanent {
        /// An instance or a key ring.
        #[n(0)]
        what: ObjectKind,
    },
    /// The instance or key ring still contains keys.
    #[error("the {what} still contains keys")]
    #[n(29)]
    NotEmpty {
        /// An instance or a key ring.
        #[n(0)]
        what: ObjectKind,
    },
    /// The deletion policy is invalid.
    #[error("{0}")]
    #[n(30)]
    PolicyInvalid(#[n(0)] DeletionPolicyError),
    /// Too few principals could approve, so the policy could never be satisfied.
    #[error(
        "the policy requires {needed} principals with the {role} role; eligible approvers: {}",
        if approvers.is_empty() { "none".to_owned() } else { approvers.join(", ") }
    )]
    #[n(39)]
    TooFewApprovers {
        /// The number of approvers needed.
        #[n(0)]
        needed: u8,
        /// The role that approvers need.
        #[n(1)]
        role: Role,
        /// The names of the principals that could approve.
        #[n(2)]
        approvers: Vec<String>,
    },
    /// The policy's groups cannot each supply an approver.
    #[error(
        "the policy requires an approver from each of its groups, and a different one for each, but the groups lack them"
    )]
    #[n(73)]
    GroupLacksApprover,
    /// A key's approval policy cannot be removed or weakened.
    #[error("a key's approval policy cannot be removed or weakened")]
    #[n(40)]
    PolicyStays,
    /// The command names no entitlement, or one that its principal no longer has.
    #[error("there is nothing to accept, or a named role or credential has changed")]
    #[n(55)]
    NothingToAccept,
    /// Key rings cannot have an approval policy.
    #[error("a key ring cannot have an approval policy")]
    #[n(41)]
    NoPolicyHere,
    /// The policy's lifetime for approval requests is out of range.
    #[error("the lifetime of approval requests must be 1 hour to 90 days")]
    #[n(42)]
    ApprovalLife,
    /// The issuer name contains a colon, the separator in credential ids, or was used for another URL.
    #[error("the issuer name contains a colon, or has already been used with a different URL")]
    #[n(45)]
    IssuerName,
    /// A subject pattern or an issuer cannot be added, or a login through one may not do this.
    #[error("{0}")]
    #[n(62)]
    Issuer(#[n(0)] IssuerProblem),
    /// The period of a rotation schedule is out of bounds.
    #[error("the rotation period must be 1 to 2560 days")]
    #[n(31)]
    RotationPeriod,
    /// The expiry date lies in the past.
    #[error("the expiry date is in the past")]
    #[n(32)]
    ExpiryInThePast,
    /// The version limit is below the key's number of versions, or above the highest limit.
    #[error(
        "the version limit must be from {versions}, the key's number of versions, to {}",
        limits::MAX_VERSIONS_PER_KEY
    )]
    #[n(63)]
    VersionLimitRange {
        /// The number of versions that the key has.
        #[n(0)]
        versions: u32,
    },
    /// The command would exceed a limit of the replicated state.
    #[error("the limit is {limit} {what}")]
    #[n(33)]
    Limit {
        /// The quantity that is limited.
        #[n(0)]
        what: LimitKind,
        /// The maximum allowed.
        #[n(1)]
        limit: u64,
    },
    /// Another visible object of the key ring has the name. The refusal outlives an erasure, so it does not hold the name.
    #[error("the object {holder} already has this name in the key ring")]
    #[n(67)]
    NameTaken {
        /// The object that has the name.
        #[n(0)]
        holder: KeyId,
    },
    /// The node id belongs to a permanently removed node.
    #[error("node {node_id} was removed; its certificates are permanently rejected")]
    #[n(47)]
    NodeRemoved {
        /// The id of the removed node.
        #[n(0)]
        node_id: u32,
    },
    /// The command does not fit the present members, or a condition has stopped holding since it was requested.
    #[error("{0}")]
    #[n(66)]
    Precondition(#[n(0)] PreconditionProblem),
    /// The command or the key use crosses the boundary of a team's instance.
    #[error("{0}")]
    #[n(74)]
    Team(#[n(0)] TeamProblem),
    /// A restarted member may not receive the wrapping keys from a peer; custodians must unseal it.
    #[error("the node cannot be unsealed by its peers: {why}")]
    #[n(48)]
    NotReadmitted {
        /// Why the readmission was refused.
        #[n(0)]
        why: ReadmissionRefusal,
    },
    /// A clock jump is unconfirmed, so the end of a period that starts now cannot be determined.
    #[error(
        "cluster time is paused because the clocks of most nodes jumped far ahead; operations that depend on the time are refused"
    )]
    #[n(49)]
    TimeHeld,
    /// The cluster was recovered from a state that may be incomplete, and nobody has confirmed the restore.
    #[error("the cluster erases nothing until its recovery is confirmed")]
    #[n(70)]
    ErasureHeld,
    /// The command would succeed, but with side effects that its caller has not accepted.
    #[error("the change has a consequence that was not accepted. {}", missing.meanings().trim_end_matches('.'))]
    #[n(69)]
    Unaccepted {
        /// Those side effects.
        #[n(0)]
        missing: Consequences,
    },
    /// The command was prepared for a stale state and must be prepared again. Not stored for retries.
    #[error("the request conflicted with a concurrent change")]
    #[n(34)]
    Superseded,
}

impl Refusal {
    /// The stable reason code that clients see.
    pub fn reason(&self) -> Reason {
        match self {
            Self::CredentialInvalid => Reason::Unauthenticated,
            Self::CredentialExpired => Reason::TokenExpired,
            Self::RequestIdReused => Reason::RequestIdReused,
            Self::RequestTooOld { .. } => Reason::RequestTooOld,
            Self::PermissionDenied { .. }
            | Self::Suspended { .. }
            | Self::WrongCaller
            | Self::InSession
            | Self::GrantNotHeld { .. } => Reason::PermissionDenied,
            Self::Restriction(problem) => problem.reason(),
            Self::Issuer(problem) => problem.reason(),
            Self::Precondition(problem) => problem.reason(),
            Self::Team(problem) => problem.reason(),
            Self::Expired => Reason::Expired,
            Self::WindowOver { .. } => Reason::WindowOver,
            Self::Retention { .. } => Reason::Retention,
            Self::Registered { .. } => Reason::Registered,
            Self::VersionSwitch { .. } => Reason::VersionState,
            Self::TooEarly { .. } | Self::NotDue | Self::TimeHeld | Self::ErasureHeld => {
                Reason::TooEarly
            }
            Self::NotEmpty { .. } => Reason::NotEmpty,
            Self::PolicyInvalid(_)
            | Self::TooFewApprovers { .. }
            | Self::GroupLacksApprover
            | Self::PolicyStays
            | Self::ApprovalLife => Reason::PolicyInvalid,
            Self::AgreedBefore | Self::OwnRemoval => Reason::SamePrincipal,
            Self::NoApprover { .. }
            | Self::NotAccepted { .. }
            | Self::VoteAddsNothing
            | Self::UnpinnedCertificate
            | Self::ApprovalOver { .. }
            | Self::Unsigned
            | Self::SecurityKeyRequired
            | Self::PasskeyNotAllowed
            | Self::SignatureInvalid => Reason::ApprovalDenied,
            Self::RoleScope { .. }
            | Self::Permanent { .. }
            | Self::RotationPeriod
            | Self::NoPolicyHere
            | Self::NothingToAccept
            | Self::IssuerName
            | Self::ExpiryInThePast => Reason::InvalidArgument,
            Self::SelfGrant => Reason::SamePrincipal,
            Self::NotInitialized => Reason::NotInitialized,
            Self::AlreadyInitialized => Reason::AlreadyInitialized,
            Self::OldEpoch { .. } => Reason::ShareOldEpoch,
            Self::CeremonyElsewhere { .. } | Self::CeremonyOver => Reason::CeremonyExpired,
            Self::Ceremony(problem) => problem.reason(),
            Self::ThresholdNotMet { .. } => Reason::InvalidArgument,
            Self::ShareRepeated { .. } => Reason::ShareRepeated,
            Self::NotFound { .. } => Reason::NotFound,
            Self::AlreadyExists { .. } | Self::NameTaken { .. } => Reason::AlreadyExists,
            Self::KeyState { .. } | Self::InstanceClosing { .. } | Self::GrantsLocked => {
                Reason::KeyState
            }
            Self::VersionDisabled { .. } | Self::VersionTooOld { .. } => Reason::VersionState,
            Self::Transit(_) | Self::VersionLimitRange { .. } => Reason::PolicyInvalid,
            Self::VersionLimit { .. } => Reason::VersionLimit,
            Self::KeyKind { .. } | Self::KeyNotAdmitted => Reason::KeyKind,
            Self::SyncTooEarly { .. } => Reason::TooEarly,
            Self::Limit { .. } | Self::NodeRemoved { .. } => Reason::InvalidArgument,
            Self::NotReadmitted { .. } | Self::NotProven => Reason::Sealed,
            Self::Unaccepted { .. } => Reason::UnacceptedConsequence,
            Self::Superseded => Reason::OutcomeUnknown,
            Self::FeatureLevel { .. } => Reason::FeatureLevel,
        }
    }

    /// Returns the action that the refusal is for, if another role binding is all that the caller needs.
    pub fn missing_action(&self) -> Option<Action> {
        match self {
            Self::PermissionDenied { action }
            | Self::Restriction(RestrictionProblem::ActionExcluded { action, .. }) => Some(*action),
            _ => None,
        }
    }

    /// Machine-readable details of the refusal.
    pub fn metadata(&self) -> BTreeMap<&'static str, String> {
        let mut facts = BTreeMap::new();
        match self {
            Self::KeyState { state, action, allowed } => {
                facts.insert("state", state.to_string());
                facts.insert("action", action.to_string());
                facts.insert("allowed", allowed.list(","));
            }
            Self::Precondition(
                PreconditionProblem::NotAVoter(_) | PreconditionProblem::Witness(_),
            ) => {
                facts.insert("field", "node".to_owned());
            }
            Self::NameTaken { holder } => {
                facts.insert("object", "ObjectName".to_owned());
                facts.insert("holder", holder.to_string());
            }
            Self::Unaccepted { missing } => {
                facts
                    .extend(missing.iter().map(|found| (found.name(), found.meaning().to_owned())));
            }
            Self::KeyNotAdmitted => {
                facts.insert("rule", "admission".to_owned());
            }
            Self::SyncTooEarly { from_ms } => {
                facts.insert("not_before_ms", from_ms.to_string());
            }
            Self::NotFound { what }
            | Self::AlreadyExists { what }
            | Self::NotEmpty { what }
            | Self::Permanent { what } => {
                facts.insert("object", format!("{what:?}"));
            }
            Self::GrantsLocked => {
                facts.insert("state", KeyState::PendingDeletion.to_string());
            }
            Self::KeyKind { problem } => {
                facts.insert("problem", format!("{problem:?}"));
            }
            Self::InstanceClosing { ends_at_ms } => {
                facts.insert("instance_state", "Closing".to_owned());
                facts.insert("ends_at_ms", ends_at_ms.to_string());
            }
            Self::TooEarly { action, from_ms } => {
                facts.insert("action", action.to_string());
                facts.insert("not_before_ms", from_ms.to_string());
            }
            Self::WindowOver { over_ms } => {
                facts.insert("over_ms", over_ms.to_string());
            }
            Self::Retention { registrations } | Self::Registered { registrations } => {
                facts.insert("registrations", registrations.to_string());
            }
            Self::VersionSwitch { version, .. } => {
                facts.insert("version", version.to_string());
            }
            Self::VersionDisabled { version } | Self::VersionTooOld { version, .. } => {
                facts.insert("version", version.to_string());
            }
            Self::RequestTooOld { floor } => {
                facts.insert("floor", floor.to_string());
            }
            Self::PermissionDenied { action } => {
                facts.insert("action", action.to_string());
            }
            Self::Suspended { action } => {
                facts.insert("action", action.to_string());
                facts.insert("suspended", true.to_string());
            }
            Self::Restriction(problem) => problem.add_metadata(&mut facts),
            Self::OldEpoch { given, current } => {
                facts.insert("given", given.to_string());
                facts.insert("current", current.to_string());
            }
            Self::ThresholdNotMet { given, needed } => {
                facts.insert("have", given.to_string());
                facts.insert("needed", needed.to_string());
            }
            Self::ShareRepeated { index, accepted, needed } => {
                facts.insert("index", index.to_string());
                facts.insert("have", accepted.len().to_string());
                facts.insert("needed", needed.to_string());
            }
            Self::FeatureLevel { needed, level } => {
                facts.insert("needed", needed.to_string());
                facts.insert("level", level.to_string());
            }
            Self::ApprovalOver { state } => {
                facts.insert("state", state.clone());
            }
            Self::NoApprover { role } | Self::TooFewApprovers { role, .. } => {
                facts.insert("role", role.to_string());
            }
            Self::VersionLimit { limit } => {
                facts.insert("limit", limit.unwrap_or(limits::VERSIONS_PER_KEY).to_string());
            }
            Self::VersionLimitRange { versions } => {
                facts.insert("versions", versions.to_string());
            }
            Self::Limit { what, limit } => {
                facts.insert("object", format!("{what:?}"));
                facts.insert("limit", limit.to_string());
            }
            _ => {}
        }
        facts
    }

    /// Whether the refusal is stored in the idempotency table and returned to retries. Refusals that depend on the
    /// credential or on how the node prepared the command are evaluated again each time.
    pub(crate) fn is_remembered(&self) -> bool {
        let is_reevaluated =
            matches!(self, Self::RequestIdReused | Self::Superseded | Self::NotDue);
        self.covers_earlier_attempts() && !is_reevaluated
    }

    /// Whether the refusal guarantees that no attempt with the same request id took effect, rather than only this attempt.
    ///
    /// This is false for refusals made before the idempotency table is consulted, and when the table no longer reaches
    /// back far enough: an earlier attempt may have succeeded. Any later refusal implies that the table had no such
    /// attempt, and an attempt still in flight gets the stored response. The guarantee also holds for refusals that are
    /// not stored: a reused id stays taken, and the state for which a superseded command was prepared never returns.
    pub fn covers_earlier_attempts(&self) -> bool {
        !matches!(
            self,
            Self::CredentialInvalid
                | Self::CredentialExpired
                | Self::RequestTooOld { .. }
                | Self::FeatureLevel { .. }
                | Self::NotProven
        )
    }
}

impl From<IssuerProblem> for Refusal {
    fn from(problem: IssuerProblem) -> Self {
        Self::Issuer(problem)
    }
}

/// Formats roles as `the A role` or `one of the roles A, B or C`.
fn one_of(roles: impl Iterator<Item = Role>) -> String {
    let names: Vec<String> = roles.map(|role| role.to_string()).collect();
    if let [role] = names.as_slice() {
        return format!("the {role} role");
    }
    format!("one of the roles {}", join_with_or(names.into_iter()))
}

fn resources(count: u32) -> String {
    format!("{count} registered resource{}", if count == 1 { "" } else { "s" })
}

/// Joins names as `A, B or C`.
pub fn join_with_or(names: impl Iterator<Item = String>) -> String {
    let mut names: Vec<String> = names.collect();
    let last = names.pop().unwrap_or_default();
    if names.is_empty() { last } else { format!("{} or {last}", names.join(", ")) }
}

impl LimitKind {
    /// Refuses if `count` exceeds `limit`.
    pub(crate) fn check(self, count: usize, limit: usize) -> Result<(), Refusal> {
        if count > limit {
            return Err(Refusal::Limit { what: self, limit: limit as u64 });
        }
        Ok(())
    }
}
