//! The outcomes of commands. They are closed enums and identical on every replica.

mod ceremony_refusal;
mod issuer_refusal;
mod precondition_refusal;
mod refusal;
mod refusal_details;
mod restriction_refusal;
mod team_refusal;

pub use ceremony_refusal::CeremonyProblem;
pub use issuer_refusal::IssuerProblem;
pub use precondition_refusal::PreconditionProblem;
pub use refusal::{Refusal, join_with_or};
pub use refusal_details::{
    KeyKindProblem, LimitKind, ObjectKind, ReadmissionRefusal, TransitProblem, VersionToggleRefusal,
};
pub use restriction_refusal::RestrictionProblem;
pub use team_refusal::TeamProblem;

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::codec::encodable_compiled_once;
use crate::ids::{
    ApprovalId, CeremonyId, ImportId, InstanceId, KeyId, MemberId, PrincipalId, RecipientId,
    RingId, TokenId,
};
use crate::keys::lifecycle::KeyState;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The state machine's response to a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Applied {
    /// The log index at which the command took effect; for a retry, that of the first attempt.
    #[n(0)]
    pub index: u64,
    /// Whether this is the stored response to an earlier request with the same id.
    #[n(1)]
    pub replayed: bool,
    /// The effect of the command, or its refusal.
    #[cbor(n(2), with = "crate::codec::embedded")]
    pub outcome: Outcome,
}

/// The outcome of a command: an effect or a refusal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Outcome {
    /// The command succeeded.
    #[n(0)]
    Done(#[n(0)] Effect),
    /// The command was understood and denied. This attempt changed nothing.
    #[n(1)]
    Refused(#[n(0)] Refusal),
}

encodable_compiled_once!(Outcome);

/// The effect of a successful command, with just enough detail to respond to a retry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Effect {
    /// A key was created or changed.
    #[n(0)]
    Key {
        /// The id of the key.
        #[n(0)]
        key: KeyId,
        /// The key's state after the command.
        #[n(1)]
        state: KeyState,
        /// The key's primary version after the command.
        #[n(2)]
        primary_version: u32,
        /// The key's revision after the command.
        #[n(3)]
        revision: u64,
    },
    /// A principal was created or changed.
    #[n(1)]
    Principal(#[n(0)] PrincipalId),
    /// A token was created or revoked.
    #[n(2)]
    Token {
        /// The id of the token.
        #[n(0)]
        token: TokenId,
        /// When the token expires, in milliseconds since the Unix epoch.
        #[n(1)]
        expires_at_ms: Option<u64>,
    },
    /// A role was bound or unbound.
    #[n(3)]
    Binding(#[cbor(n(0), with = "crate::codec::uuid")] Uuid),
    /// The seal was initialized.
    #[n(4)]
    SealInitialized {
        /// When the first administrator's token expires, in milliseconds since the Unix epoch.
        #[n(0)]
        admin_expires_at_ms: Option<u64>,
    },
    /// A share was recorded.
    #[n(5)]
    ShareRecorded {
        /// The ceremony that the share was recorded in.
        #[n(0)]
        ceremony: CeremonyId,
        /// The indexes of the shares recorded so far.
        #[n(1)]
        accepted: BTreeSet<u8>,
        /// The number of shares needed.
        #[n(2)]
        needed: u8,
    },
    /// A completed unseal was recorded.
    #[n(6)]
    UnsealRecorded,
    /// The cluster was sealed, which incremented the seal generation.
    #[n(7)]
    Sealed {
        /// The new seal generation.
        #[n(0)]
        generation: u64,
    },
    /// A key was purged.
    #[n(8)]
    Purged {
        /// The id of the purged key.
        #[n(0)]
        key: KeyId,
    },
    /// A tick or another housekeeping command ran.
    #[n(9)]
    Ticked {
        /// The number of keys whose timers ran.
        #[n(0)]
        keys: u32,
        /// The total number of other items processed, such as expired tokens and principals whose old idempotency
        /// records were evicted.
        #[n(1)]
        lapsed: u32,
    },
    /// An instance was created, changed or deleted.
    #[n(10)]
    Instance(#[n(0)] InstanceId),
    /// A key ring was created or deleted.
    #[n(11)]
    Ring {
        /// The instance of the key ring.
        #[n(0)]
        instance: InstanceId,
        /// The id of the key ring.
        #[n(1)]
        ring: RingId,
    },
    /// The deletion floor of the cluster was set.
    #[n(12)]
    DeletionFloor {
        /// The new deletion floor, in milliseconds.
        #[n(0)]
        floor_ms: u64,
    },
    /// The command needs approvals and has not executed yet.
    #[n(14)]
    Waits {
        /// The id of the approval request.
        #[n(0)]
        approval: ApprovalId,
    },
    /// An approval request was approved, rejected or withdrawn.
    #[n(15)]
    Approval {
        /// The id of the approval request.
        #[n(0)]
        approval: ApprovalId,
        /// Whether the request has reached its quorum.
        #[n(1)]
        complete: bool,
    },
    /// An approval policy or its accepted approvers changed.
    #[n(16)]
    ApprovalPolicy {
        /// The scope of the policy.
        #[n(0)]
        scope: Scope,
    },
    /// An issuer of JWTs was added or removed.
    #[n(17)]
    Issuer,
    /// The caller may use a key once, because no approval is needed or the use was approved.
    #[n(18)]
    MayUse {
        /// The key that may be used.
        #[n(0)]
        key: KeyId,
        /// The permitted action.
        #[n(1)]
        action: Action,
    },
    /// A membership change was requested or completed.
    #[n(19)]
    Member {
        /// The node that the change concerns.
        #[n(0)]
        node_id: u32,
    },
    /// A requested leadership transfer has ended.
    #[n(20)]
    Leader {
        /// The member id of the transfer's target.
        #[n(0)]
        member: u64,
    },
    /// A certificate was revoked.
    #[n(21)]
    Certificate,
    /// A restarted member may receive the wrapping keys from a peer.
    #[n(22)]
    Readmitted {
        /// The restarted member.
        #[n(0)]
        member: MemberId,
    },
    /// Cluster time follows the wall clocks again after a clock jump.
    #[n(23)]
    Time {
        /// The new cluster time, in milliseconds since the Unix epoch.
        #[n(0)]
        at_ms: u64,
    },
    /// Key import parameters were created or retrieved.
    #[n(24)]
    ImportParams {
        /// The instance that owns the parameters.
        #[n(0)]
        instance: InstanceId,
        /// The id of the parameters.
        #[n(1)]
        id: ImportId,
    },
    /// The backup schedule was set or removed.
    #[n(25)]
    BackupsScheduled,
    /// A subscription was made or removed.
    #[n(26)]
    Subscription(#[n(0)] RecipientId),
    /// A custodian proved possession of a share.
    #[n(27)]
    ShareProven {
        /// The time of the proof, in milliseconds since the Unix epoch.
        #[n(0)]
        at_ms: u64,
    },
    /// A rekey, wrapping-key rotation or custodian recovery started, advanced or ended.
    #[n(28)]
    Ceremony(#[n(0)] CeremonyId),
    /// The proposing node has reserved a block of encryptions under a key's usage limit.
    #[n(29)]
    UsesReserved {
        /// The number of encryptions reserved.
        #[n(0)]
        uses: u64,
    },
    /// The deletion timers that a restore paused are running again.
    #[n(30)]
    RestoreConfirmed,
    /// The removal of a purged key's audit records was documented.
    #[n(31)]
    HistoryDropped,
    /// Auto-unseal was disabled, or its use was recorded.
    #[n(32)]
    AutoUnseal,
    /// Deletions of objects were acknowledged.
    #[n(33)]
    DeletionsAcknowledged,
    /// A manifest was applied.
    #[n(34)]
    Manifest,
    /// The feature level of the cluster was raised.
    #[n(13)]
    FeatureLevel {
        /// The new feature level.
        #[n(0)]
        level: u32,
    },
}

impl Outcome {
    /// Whether this outcome holds for all attempts with the same request id, not only for this attempt. See
    /// [`Refusal::covers_earlier_attempts`].
    pub fn covers_earlier_attempts(&self) -> bool {
        match self {
            Self::Done(_) => true,
            Self::Refused(refusal) => refusal.covers_earlier_attempts(),
        }
    }
}
