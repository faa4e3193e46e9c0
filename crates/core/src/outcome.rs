//! What a command came to: closed enums, the same on every replica.

mod ceremony;
mod refusal;
mod words;

pub use ceremony::CeremonyProblem;
pub use refusal::{Refusal, one_or_other};
pub use words::{Bounded, KindProblem, NotReadmitted, ObjectKind, VersionProblem};

use crate::codec::decoded_here;
use crate::grant::Scope;
use crate::ids::{
    ApprovalId, CeremonyId, ImportId, InstanceId, KeyId, MemberId, PrincipalId, RecipientId,
    RingId, TokenId,
};
use crate::lifecycle::KeyState;
use crate::roles::Action;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The answer of the state machine to a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Applied {
    /// Log index of the entry that had the effect (of the first one for a repeat).
    #[n(0)]
    pub index: u64,
    /// Whether this is the remembered answer of an earlier request with the same id.
    #[n(1)]
    pub replayed: bool,
    /// What it came to.
    #[n(2)]
    pub outcome: Outcome,
}

/// Done, or refused.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Outcome {
    /// It has happened.
    #[n(0)]
    Done(#[cbor(n(0), decode_with = "decode_effect")] Effect),
    /// It was understood and denied; this attempt has changed nothing.
    #[n(1)]
    Refused(#[cbor(n(0), decode_with = "decode_refusal")] Refusal),
}

decoded_here!(decode_effect -> Effect);
decoded_here!(decode_refusal -> Refusal);

/// What has happened, as compactly as a repeat of the request needs it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Effect {
    /// A key was created or changed.
    #[n(0)]
    Key {
        /// Which.
        #[n(0)]
        key: KeyId,
        /// Its state then.
        #[n(1)]
        state: KeyState,
        /// Its primary version then.
        #[n(2)]
        primary_version: u32,
        /// Its revision then.
        #[n(3)]
        revision: u64,
    },
    /// A principal was created or changed.
    #[n(1)]
    Principal(#[n(0)] PrincipalId),
    /// A token was created or revoked.
    #[n(2)]
    Token {
        /// Which.
        #[n(0)]
        token: TokenId,
        /// When it ends, in milliseconds since the Unix epoch.
        #[n(1)]
        expires_at_ms: Option<u64>,
    },
    /// A role was bound or unbound.
    #[n(3)]
    Binding(#[cbor(n(0), with = "crate::codec::uuid")] Uuid),
    /// The seal was initialized.
    #[n(4)]
    SealInitialized {
        /// When the first credential ends, in milliseconds since the Unix epoch.
        #[n(0)]
        admin_expires_at_ms: Option<u64>,
    },
    /// A share was recorded.
    #[n(5)]
    ShareRecorded {
        /// Its ceremony.
        #[n(0)]
        ceremony: CeremonyId,
        /// Indexes recorded so far.
        #[n(1)]
        accepted: BTreeSet<u8>,
        /// How many are needed.
        #[n(2)]
        needed: u8,
    },
    /// The fact of an unseal was recorded.
    #[n(6)]
    UnsealRecorded,
    /// The seal generation was raised.
    #[n(7)]
    Sealed {
        /// To this.
        #[n(0)]
        generation: u64,
    },
    /// A key was purged.
    #[n(8)]
    Purged {
        /// Which.
        #[n(0)]
        key: KeyId,
    },
    /// What was due by time alone was done.
    #[n(9)]
    Ticked {
        /// The timers of so many keys have run.
        #[n(0)]
        keys: u32,
        /// So many tokens have ended or were removed, and principals had old requests forgotten, counted
        /// together.
        #[n(1)]
        lapsed: u32,
    },
    /// An instance was created, changed or deleted.
    #[n(10)]
    Instance(#[n(0)] InstanceId),
    /// A key ring was created or deleted.
    #[n(11)]
    Ring {
        /// Where.
        #[n(0)]
        instance: InstanceId,
        /// Which.
        #[n(1)]
        ring: RingId,
    },
    /// The deletion floor of the cluster was set.
    #[n(12)]
    DeletionFloor {
        /// To this, in milliseconds.
        #[n(0)]
        floor_ms: u64,
    },
    /// Others must agree first.
    #[n(14)]
    Waits {
        /// It waits as this.
        #[n(0)]
        approval: ApprovalId,
    },
    /// Somebody has decided on a request for approvals.
    #[n(15)]
    Approval {
        /// On which.
        #[n(0)]
        approval: ApprovalId,
        /// Whether all have agreed now.
        #[n(1)]
        complete: bool,
    },
    /// Who must agree to what has changed.
    #[n(16)]
    ApprovalPolicy {
        /// Here.
        #[n(0)]
        scope: Scope,
    },
    /// An issuer of JWTs was added or removed.
    #[n(17)]
    Issuer,
    /// A key may be used once: nobody else has to agree, or all have.
    #[n(18)]
    MayUse {
        /// Which.
        #[n(0)]
        key: KeyId,
        /// For this.
        #[n(1)]
        action: Action,
    },
    /// A node is to take part, or does so now.
    #[n(19)]
    Member {
        /// Which.
        #[n(0)]
        node_id: u32,
    },
    /// A member is to lead, or does so now.
    #[n(20)]
    Leader {
        /// Its member id.
        #[n(0)]
        member: u64,
    },
    /// A certificate is refused from now on.
    #[n(21)]
    Certificate,
    /// A member may get the wrapping keys from another one.
    #[n(22)]
    Readmitted {
        /// Which.
        #[n(0)]
        member: MemberId,
    },
    /// Cluster time follows the wall clocks.
    #[n(23)]
    Time {
        /// From here on, in milliseconds since the Unix epoch.
        #[n(0)]
        at_ms: u64,
    },
    /// Parameters for imports were made or taken.
    #[n(24)]
    ImportParams {
        /// Where.
        #[n(0)]
        instance: InstanceId,
        /// Which.
        #[n(1)]
        id: ImportId,
    },
    /// It was said how often nodes make backups.
    #[n(25)]
    BackupsScheduled,
    /// A subscription was made or removed.
    #[n(26)]
    Subscription(#[n(0)] RecipientId),
    /// A custodian has shown that a share is there.
    #[n(27)]
    ShareProven {
        /// When, in milliseconds since the Unix epoch.
        #[n(0)]
        at_ms: u64,
    },
    /// A renewal or a recovery has begun, moved on or ended.
    #[n(28)]
    Ceremony(#[n(0)] CeremonyId),
    /// The node that has asked may encrypt.
    #[n(29)]
    UsesReserved {
        /// So often.
        #[n(0)]
        uses: u64,
    },
    /// The timers that a restore held run again.
    #[n(30)]
    RestoreConfirmed,
    /// The feature level of the cluster was raised.
    #[n(13)]
    FeatureLevel {
        /// To this.
        #[n(0)]
        level: u32,
    },
}

impl Outcome {
    /// Whether this is the outcome of the request, however often it was sent, and not only of the attempt
    /// that was answered. See [`Refusal::speaks_for_earlier_attempts`].
    pub fn speaks_for_earlier_attempts(&self) -> bool {
        match self {
            Outcome::Done(_) => true,
            Outcome::Refused(refusal) => refusal.speaks_for_earlier_attempts(),
        }
    }
}
