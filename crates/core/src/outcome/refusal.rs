//! Why a command is denied: a closed list, in the order of precedence.

use super::ceremony::CeremonyProblem;
use super::words::{Bounded, KindProblem, NotReadmitted, ObjectKind, VersionProblem};
use crate::approvals::acceptance::EntitlementKind;
use crate::ids::{CeremonyId, MemberId};
use crate::lifecycle::{Allowed, KeyAction, KeyState, PolicyProblem};
use crate::limits;
use crate::roles::{Action, Role};
use conclave_formats::Reason;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};

/// Why a command was denied. When several apply, the one that stands first here is the answer.
/// What belongs to a key (a version, an alias, a registration, the ring it is to go to) is looked up only
/// if the state of the key allows the action at all: of a refused action its state is told.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Refusal {
    /// Some member would not understand the command. Said before it enters the log.
    #[error(
        "not every node runs a release that knows this yet (feature level {needed}; the cluster is at {level})"
    )]
    #[n(35)]
    FeatureLevel {
        /// The level that it needs.
        #[n(0)]
        needed: u32,
        /// The level of the cluster.
        #[n(1)]
        level: u32,
    },
    /// Whoever gave it to the cluster is sealed, or no member, or has held it back. The caller was not asked.
    #[error("no unsealed member stands behind the command")]
    #[n(50)]
    NotProven,
    /// The credential is unknown, revoked, of another principal, or its principal is disabled.
    #[error("the credential is not valid (unknown, revoked, or its principal is disabled)")]
    #[n(0)]
    CredentialInvalid,
    /// The credential's time is over.
    #[error("the credential has expired")]
    #[n(1)]
    CredentialExpired,
    /// The request id was used for another body.
    #[error("this request id was used before for a different request")]
    #[n(2)]
    RequestIdReused,
    /// The request id may have been forgotten.
    #[error("the request is older than what the cluster remembers (floor: log index {floor})")]
    #[n(3)]
    RequestTooOld {
        /// Log index below which requests are forgotten.
        #[n(0)]
        floor: u64,
    },
    /// No role permits the action.
    #[error("no role of the caller permits {action}; needed: {}", one_of(action.permitted_by()))]
    #[n(4)]
    PermissionDenied {
        /// The action.
        #[n(0)]
        action: Action,
    },
    /// The command cannot be given by this kind of caller.
    #[error("this caller cannot do this; it takes an operator certificate of the cluster")]
    #[n(5)]
    WrongCaller,
    /// Whoever has copied a session would keep what it opens.
    #[error("a session gives nobody a credential")]
    #[n(52)]
    InSession,
    /// Nobody binds or unbinds a role of their own, nor joins or leaves a group by themselves.
    #[error("nobody changes their own roles or groups")]
    #[n(6)]
    SelfGrant,
    /// Nobody grants a role they do not hold.
    #[error("the caller may not grant the role {role}")]
    #[n(7)]
    GrantNotHeld {
        /// The role.
        #[n(0)]
        role: Role,
    },
    /// The role means nothing in a part of the cluster.
    #[error("the role {role} is bound in the cluster, not in a part of it")]
    #[n(8)]
    RoleScope {
        /// The role.
        #[n(0)]
        role: Role,
    },
    /// Nobody agrees twice, and whoever has asked has agreed.
    #[error("the caller has agreed already; each principal counts once, the requester included")]
    #[n(36)]
    AgreedBefore,
    /// The caller cannot approve this.
    #[error(
        "an approver needs the role {role} there; role and credential must be older than the request"
    )]
    #[n(37)]
    NoApprover {
        /// The role.
        #[n(0)]
        role: Role,
    },
    /// Something that the caller's vote depends on is newer than the policy.
    #[error("the policy's approvers have not accepted {what}, which is newer than the policy")]
    #[n(54)]
    NotAccepted {
        /// What lacks acceptance.
        #[n(0)]
        what: EntitlementKind,
    },
    /// The policy asks for signatures.
    #[error("an approval policy in force here asks for signed approvals")]
    #[n(43)]
    Unsigned,
    /// The signature does not count.
    #[error(
        "the signature does not match this request, or the caller did not have its signing key before the request"
    )]
    #[n(44)]
    SignatureInvalid,
    /// A request for approvals ends once.
    #[error("the request for approvals is over: {state}")]
    #[n(38)]
    ApprovalOver {
        /// What became of it.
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
    #[error("the share is of epoch {given}; the cluster is at epoch {current}")]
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
    #[error("another node collects the shares of the running ceremony")]
    #[n(12)]
    CeremonyElsewhere {
        /// Its member id.
        #[n(0)]
        collector: MemberId,
        /// The running ceremony.
        #[n(1)]
        ceremony: CeremonyId,
    },
    /// The ceremony is over or was replaced.
    #[error("the ceremony has expired or was replaced")]
    #[n(13)]
    CeremonyOver,
    /// A renewal or a recovery does not allow this step.
    #[error("{0}")]
    #[n(53)]
    Ceremony(
        #[n(0)]
        #[from]
        CeremonyProblem,
    ),
    /// Fewer different shares were recombined than the threshold asks for.
    #[error("{given} different shares of this epoch were recombined; {needed} are needed")]
    #[n(14)]
    ThresholdNotMet {
        /// How many different shares of the epoch were named.
        #[n(0)]
        given: u8,
        /// How many are needed.
        #[n(1)]
        needed: u8,
    },
    /// The share was recorded before.
    #[error("share {index} was already given")]
    #[n(15)]
    ShareRepeated {
        /// Its index.
        #[n(0)]
        index: u8,
        /// Indexes recorded so far.
        #[n(1)]
        accepted: BTreeSet<u8>,
        /// How many are needed.
        #[n(2)]
        needed: u8,
    },
    /// Something that the command names does not exist.
    #[error("there is no {what} with this name or id")]
    #[n(16)]
    NotFound {
        /// What was looked for.
        #[n(0)]
        what: ObjectKind,
    },
    /// A name is taken.
    #[error("this {what} exists already")]
    #[n(17)]
    AlreadyExists {
        /// What was to be made.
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
        /// Its state.
        #[n(0)]
        state: KeyState,
        /// What was asked.
        #[n(1)]
        action: KeyAction,
        /// What could be asked instead.
        #[n(2)]
        allowed: Allowed,
    },
    /// The key was made for something else.
    #[error("the key {problem}")]
    #[n(51)]
    KeyKind {
        /// What it cannot do.
        #[n(0)]
        problem: KindProblem,
    },
    /// Nothing is done in an instance that closes.
    #[error("the instance is closing: no key in it can be used or changed")]
    #[n(46)]
    InstanceClosing {
        /// Until when it can be reopened, in milliseconds since the Unix epoch.
        #[n(0)]
        ends_at_ms: u64,
    },
    /// What has expired is not restored.
    #[error("the key has expired; what has expired is not restored")]
    #[n(19)]
    Expired,
    /// The restore window is over and the material erased.
    #[error("the restore window is over; the material of the key is erased")]
    #[n(20)]
    WindowOver {
        /// When it was over, in milliseconds since the Unix epoch.
        #[n(0)]
        over_ms: u64,
    },
    /// A registration prevents deletion; not even force passes it.
    #[error("a registered resource prevents the deletion of the key ({registrations} of them)")]
    #[n(21)]
    Retention {
        /// How many such registrations stand in the way.
        #[n(0)]
        registrations: u32,
    },
    /// Resources are registered.
    #[error("resources are registered that the key protects ({registrations} of them)")]
    #[n(22)]
    Registered {
        /// How many.
        #[n(0)]
        registrations: u32,
    },
    /// The version's own switch is off.
    #[error("version {version} of the key is disabled")]
    #[n(23)]
    VersionDisabled {
        /// Its number.
        #[n(0)]
        version: u32,
    },
    /// The key has all the versions it can have.
    #[error("the key has {limit} versions, the most a key can have", limit = limits::VERSIONS_PER_KEY)]
    #[n(24)]
    VersionLimit,
    /// The switch of a version cannot be put so.
    #[error("version {version} {problem}")]
    #[n(25)]
    VersionSwitch {
        /// Its number.
        #[n(0)]
        version: u32,
        /// Why.
        #[n(1)]
        problem: VersionProblem,
    },
    /// It comes sooner than the policy of the key allows.
    #[error("{action} is not allowed yet")]
    #[n(26)]
    TooEarly {
        /// What was asked.
        #[n(0)]
        action: KeyAction,
        /// From when on, in milliseconds since the Unix epoch.
        #[n(1)]
        from_ms: u64,
    },
    /// No rotation by schedule is due.
    #[error("no scheduled rotation of the key is due")]
    #[n(27)]
    NotDue,
    /// It is always there.
    #[error("the {what} `default` cannot be deleted")]
    #[n(28)]
    Permanent {
        /// An instance or a key ring.
        #[n(0)]
        what: ObjectKind,
    },
    /// Something is still in it.
    #[error("there are keys in the {what}")]
    #[n(29)]
    NotEmpty {
        /// An instance or a key ring.
        #[n(0)]
        what: ObjectKind,
    },
    /// The policy cannot be.
    #[error("{0}")]
    #[n(30)]
    PolicyInvalid(#[n(0)] PolicyProblem),
    /// Nobody could ever agree.
    #[error(
        "the policy needs {needed} principals with the role {role}; those who could approve: {}",
        if approvers.is_empty() { "nobody".to_owned() } else { approvers.join(", ") }
    )]
    #[n(39)]
    TooFewApprovers {
        /// How many are needed.
        #[n(0)]
        needed: u8,
        /// With this role.
        #[n(1)]
        role: Role,
        /// Names of those who have it.
        #[n(2)]
        approvers: Vec<String>,
    },
    /// A key is not released from its policy.
    #[error(
        "the approval policy of a key cannot be removed; a new one must ask for as much, or more"
    )]
    #[n(40)]
    PolicyStays,
    /// The command names no entitlement, or one that its principal no longer has.
    #[error("there is nothing to accept, or a named role or credential has changed")]
    #[n(55)]
    NothingToAccept,
    /// Key rings have none.
    #[error("a key ring has no approval policy of its own")]
    #[n(41)]
    NoPolicyHere,
    /// A request would live too briefly or too long.
    #[error("a request for approvals waits 1 hour to 90 days")]
    #[n(42)]
    ApprovalLife,
    /// A colon ends the issuer's name in the id of a credential, and credentials outlive issuers.
    #[error("this name has a colon in it, or an issuer with another URL has it or had it")]
    #[n(45)]
    IssuerName,
    /// The period of a rotation schedule is out of bounds.
    #[error("a rotation period is 1 to 730 days")]
    #[n(31)]
    RotationPeriod,
    /// The expiry date lies in the past.
    #[error("the expiry date lies in the past")]
    #[n(32)]
    ExpiryInThePast,
    /// A bound of the state would be crossed.
    #[error("the limit is {limit} {what}")]
    #[n(33)]
    Limit {
        /// Of what.
        #[n(0)]
        what: Bounded,
        /// How many are allowed.
        #[n(1)]
        limit: u64,
    },
    /// The number is that of a node that has left for good.
    #[error("node {node_id} was removed; its certificates are refused for good")]
    #[n(47)]
    NodeRemoved {
        /// The number.
        #[n(0)]
        node_id: u32,
    },
    /// A member does not get the wrapping keys without custodians.
    #[error("the member stays sealed: {why}")]
    #[n(48)]
    NotReadmitted {
        /// Why.
        #[n(0)]
        why: NotReadmitted,
    },
    /// Nobody can say when something would end that begins now.
    #[error(
        "the clocks of most nodes are far ahead of cluster time: nobody can tell when it would end"
    )]
    #[n(49)]
    TimeHeld,
    /// The command was prepared for a state that has moved on: prepare it again. Not remembered.
    #[error("the key was changed by another request at the same time")]
    #[n(34)]
    Superseded,
}

impl Refusal {
    /// The stable reason.
    pub fn reason(&self) -> Reason {
        match self {
            Refusal::CredentialInvalid => Reason::Unauthenticated,
            Refusal::CredentialExpired => Reason::TokenExpired,
            Refusal::RequestIdReused => Reason::RequestIdReused,
            Refusal::RequestTooOld { .. } => Reason::RequestTooOld,
            Refusal::PermissionDenied { .. }
            | Refusal::WrongCaller
            | Refusal::InSession
            | Refusal::GrantNotHeld { .. } => Reason::PermissionDenied,
            Refusal::Expired => Reason::Expired,
            Refusal::WindowOver { .. } => Reason::WindowOver,
            Refusal::Retention { .. } => Reason::Retention,
            Refusal::Registered { .. } => Reason::Registered,
            Refusal::VersionSwitch { .. } => Reason::VersionState,
            Refusal::TooEarly { .. } | Refusal::NotDue | Refusal::TimeHeld => Reason::TooEarly,
            Refusal::NotEmpty { .. } => Reason::NotEmpty,
            Refusal::PolicyInvalid(_)
            | Refusal::TooFewApprovers { .. }
            | Refusal::PolicyStays
            | Refusal::ApprovalLife => Reason::PolicyInvalid,
            Refusal::AgreedBefore => Reason::SamePrincipal,
            Refusal::NoApprover { .. }
            | Refusal::NotAccepted { .. }
            | Refusal::ApprovalOver { .. }
            | Refusal::Unsigned
            | Refusal::SignatureInvalid => Reason::ApprovalDenied,
            Refusal::RoleScope { .. }
            | Refusal::Permanent { .. }
            | Refusal::RotationPeriod
            | Refusal::NoPolicyHere
            | Refusal::NothingToAccept
            | Refusal::IssuerName
            | Refusal::ExpiryInThePast => Reason::InvalidArgument,
            Refusal::SelfGrant => Reason::SamePrincipal,
            Refusal::NotInitialized => Reason::NotInitialized,
            Refusal::AlreadyInitialized => Reason::AlreadyInitialized,
            Refusal::OldEpoch { .. } => Reason::ShareOldEpoch,
            Refusal::CeremonyElsewhere { .. } | Refusal::CeremonyOver => Reason::CeremonyExpired,
            Refusal::Ceremony(problem) => problem.reason(),
            Refusal::ThresholdNotMet { .. } => Reason::InvalidArgument,
            Refusal::ShareRepeated { .. } => Reason::ShareRepeated,
            Refusal::NotFound { .. } => Reason::NotFound,
            Refusal::AlreadyExists { .. } => Reason::AlreadyExists,
            Refusal::KeyState { .. } | Refusal::InstanceClosing { .. } => Reason::KeyState,
            Refusal::VersionDisabled { .. } => Reason::VersionState,
            Refusal::VersionLimit => Reason::VersionLimit,
            Refusal::KeyKind { .. } => Reason::KeyKind,
            Refusal::Limit { .. } | Refusal::NodeRemoved { .. } => Reason::InvalidArgument,
            Refusal::NotReadmitted { .. } | Refusal::NotProven => Reason::Sealed,
            Refusal::Superseded => Reason::OutcomeUnknown,
            Refusal::FeatureLevel { .. } => Reason::FeatureLevel,
        }
    }

    /// Facts for programs.
    pub fn metadata(&self) -> BTreeMap<&'static str, String> {
        let mut facts = BTreeMap::new();
        match self {
            Refusal::KeyState { state, action, allowed } => {
                facts.insert("state", state.to_string());
                facts.insert("action", action.to_string());
                facts.insert("allowed", allowed.list(","));
            }
            Refusal::KeyKind { problem } => {
                facts.insert("problem", format!("{problem:?}"));
            }
            Refusal::InstanceClosing { ends_at_ms } => {
                facts.insert("instance_state", "Closing".to_owned());
                facts.insert("ends_at_ms", ends_at_ms.to_string());
            }
            Refusal::TooEarly { action, from_ms } => {
                facts.insert("action", action.to_string());
                facts.insert("not_before_ms", from_ms.to_string());
            }
            Refusal::WindowOver { over_ms } => {
                facts.insert("over_ms", over_ms.to_string());
            }
            Refusal::Retention { registrations } | Refusal::Registered { registrations } => {
                facts.insert("registrations", registrations.to_string());
            }
            Refusal::VersionSwitch { version, .. } => {
                facts.insert("version", version.to_string());
            }
            Refusal::VersionDisabled { version } => {
                facts.insert("version", version.to_string());
            }
            Refusal::RequestTooOld { floor } => {
                facts.insert("floor", floor.to_string());
            }
            Refusal::PermissionDenied { action } => {
                facts.insert("action", action.to_string());
            }
            Refusal::OldEpoch { given, current } => {
                facts.insert("given", given.to_string());
                facts.insert("current", current.to_string());
            }
            Refusal::ThresholdNotMet { given, needed } => {
                facts.insert("have", given.to_string());
                facts.insert("needed", needed.to_string());
            }
            Refusal::ShareRepeated { index, accepted, needed } => {
                facts.insert("index", index.to_string());
                facts.insert("have", accepted.len().to_string());
                facts.insert("needed", needed.to_string());
            }
            Refusal::FeatureLevel { needed, level } => {
                facts.insert("needed", needed.to_string());
                facts.insert("level", level.to_string());
            }
            Refusal::ApprovalOver { state } => {
                facts.insert("state", state.clone());
            }
            Refusal::NoApprover { role } | Refusal::TooFewApprovers { role, .. } => {
                facts.insert("role", role.to_string());
            }
            Refusal::VersionLimit => {
                facts.insert("limit", limits::VERSIONS_PER_KEY.to_string());
            }
            Refusal::Limit { limit, .. } => {
                facts.insert("limit", limit.to_string());
            }
            _ => {}
        }
        facts
    }

    /// Whether a repeat of the request gets this answer again. What depends on the credential or on
    /// how the request was prepared is decided anew each time.
    pub(crate) fn is_remembered(&self) -> bool {
        let is_decided_anew =
            matches!(self, Refusal::RequestIdReused | Refusal::Superseded | Refusal::NotDue);
        self.speaks_for_earlier_attempts() && !is_decided_anew
    }

    /// Whether "nothing has changed" is said of every attempt under the same request id, not only of
    /// the one that was answered.
    ///
    /// Not by what is decided before the request memory is asked, and not where the memory no longer
    /// reaches back: an earlier attempt may have been done. Whatever is decided afterwards has not found
    /// it there, and an attempt that is still under way gets the remembered answer. That which is not
    /// remembered is no exception: a reused id stays taken, and the state for which a superseded command
    /// was prepared never comes back.
    pub fn speaks_for_earlier_attempts(&self) -> bool {
        !matches!(
            self,
            Refusal::CredentialInvalid
                | Refusal::CredentialExpired
                | Refusal::RequestTooOld { .. }
                | Refusal::FeatureLevel { .. }
                | Refusal::NotProven
        )
    }
}

/// `the role A`, or `one of the roles A, B or C`.
fn one_of(roles: impl Iterator<Item = Role>) -> String {
    let names: Vec<String> = roles.map(|role| role.to_string()).collect();
    let word = if names.len() == 1 { "the role" } else { "one of the roles" };
    format!("{word} {}", one_or_other(names.into_iter()))
}

/// `A, B or C`.
pub fn one_or_other(names: impl Iterator<Item = String>) -> String {
    let mut names: Vec<String> = names.collect();
    let last = names.pop().unwrap_or_default();
    if names.is_empty() { last } else { format!("{} or {last}", names.join(", ")) }
}

impl Bounded {
    /// Refuses more than `limit` of it.
    pub(crate) fn check(self, count: usize, limit: usize) -> Result<(), Refusal> {
        if count > limit {
            return Err(Refusal::Limit { what: self, limit: limit as u64 });
        }
        Ok(())
    }
}
