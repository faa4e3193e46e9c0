//! Records of past activity: key history, events and tombstones.

use super::lifecycle::KeyState;
use crate::codec::Encodable;
use crate::events::model::AccessChange;
use crate::events::model::StandingAlarm;
use crate::health::deadlines::Deadline;
use crate::ids::{ApprovalId, InstanceId, KeyId, PrincipalId, RequestId, RingId};
use crate::seal::recovery_model::RecoveryGoal;
use minicbor::{Decode, Encode};

/// An entry in a key's history: a successful command, a refused command or a timer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HistoryRecord {
    /// The time of the entry, in milliseconds since the Unix epoch.
    #[n(0)]
    pub at_ms: u64,
    /// The calling principal, or [`PrincipalId::NOBODY`] for the cluster itself.
    #[n(1)]
    pub principal: PrincipalId,
    /// Name of the command or of the timer.
    #[n(2)]
    pub action: String,
    /// The reason code if the command was refused, or `None` if it succeeded.
    #[n(3)]
    pub refused: Option<String>,
    /// The key's state before the action.
    #[n(4)]
    pub from: Option<KeyState>,
    /// The key's state after the action.
    #[n(5)]
    pub to: Option<KeyState>,
    /// The key's primary version after the action.
    #[n(6)]
    pub version: u32,
    /// The caller's request id.
    #[n(7)]
    pub request: RequestId,
    /// Log index of the entry.
    #[n(8)]
    pub index: u64,
    /// The principals other than the requester who approved the command.
    #[n(9)]
    pub approved_by: Option<Vec<PrincipalId>>,
}

impl Encodable for HistoryRecord {}

/// The record that remains of a purged key or a deleted instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Tombstone {
    /// The instance that the key belonged to.
    #[n(0)]
    pub instance: InstanceId,
    /// Log index of the purge.
    #[n(1)]
    pub index: u64,
    /// The time of the purge, in milliseconds since the Unix epoch.
    #[n(2)]
    pub purged_at_ms: u64,
    /// The key's ring. `None` for an instance, and below [`crate::feature_levels::ERASURE`].
    #[n(3)]
    pub ring: Option<RingId>,
    /// When the key was created, in milliseconds since the Unix epoch. `None` whenever `ring` is.
    #[n(4)]
    pub created_at_ms: Option<u64>,
    /// See [`Tombstone::drops_history`].
    #[n(5)]
    pub drops_history: Option<bool>,
}

impl Encodable for Tombstone {}

impl Tombstone {
    /// Creates a tombstone with the fields that every release writes.
    pub fn new(instance: InstanceId, index: u64, purged_at_ms: u64) -> Self {
        Self { instance, index, purged_at_ms, ring: None, created_at_ms: None, drops_history: None }
    }

    /// Whether the key's audit records go with it.
    pub fn drops_history(&self) -> bool {
        self.drops_history == Some(true)
    }
}

/// An event in the queue from which notifications are delivered.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventRecord {
    /// The event's sequence number, starting at 0.
    #[n(0)]
    pub seq: u64,
    /// When the event occurred, in milliseconds since the Unix epoch.
    #[n(1)]
    pub at_ms: u64,
    /// The key that the event concerns, if any.
    #[n(2)]
    pub key: Option<KeyId>,
    /// The instance of the key that the event concerns.
    #[n(3)]
    pub instance: Option<InstanceId>,
    /// What happened.
    #[n(4)]
    pub kind: EventKind,
    /// The key ring of the key that the event concerns.
    #[n(5)]
    pub ring: Option<RingId>,
    /// The principal that caused the event. `None` for the cluster itself, or if the event predates this field.
    #[n(6)]
    pub by: Option<PrincipalId>,
    /// When the event was queued, if later than `at_ms`. Timer events carry their deadline in `at_ms`.
    #[n(7)]
    pub queued_at_ms: Option<u64>,
}

impl Encodable for EventRecord {}

impl EventRecord {
    /// Returns how long the event has been in the queue, in milliseconds.
    pub fn waited_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.queued_at_ms.unwrap_or(self.at_ms))
    }
}

/// The kinds of events about a key or the cluster, with their details.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EventKind {
    /// The key's state changed. `from` is `None` for a new key, and `to` is `None` for a purged key.
    #[n(0)]
    StateChanged {
        /// The previous state.
        #[n(0)]
        from: Option<KeyState>,
        /// The new state.
        #[n(1)]
        to: Option<KeyState>,
    },
    /// The key was rotated and has at least 90% of the versions that it may have.
    #[n(1)]
    VersionsNearLimit {
        /// The number of versions that the key has.
        #[n(0)]
        versions: u32,
        /// The key's limit; `None` for the default.
        #[n(1)]
        limit: Option<u32>,
    },
    /// The key's rotation schedule has stopped at the version limit.
    #[n(2)]
    RotationStopped,
    /// The material of all the key's versions was erased.
    #[n(3)]
    MaterialErased,
    /// An alarm: the deletion was cancelled at the end of the grace period because a resource protects the key.
    #[n(4)]
    DeletionHeld,
    /// A version of the key was disabled.
    #[n(5)]
    VersionDisabled {
        /// The number of the disabled version.
        #[n(0)]
        version: u32,
    },
    /// The key will expire soon, after which it can only decrypt.
    #[n(6)]
    ExpiresSoon {
        /// The expiry time, in milliseconds since the Unix epoch.
        #[n(0)]
        at_ms: u64,
    },
    /// A command is waiting for approvals.
    #[n(7)]
    ApprovalWaits {
        /// The id of the approval request.
        #[n(0)]
        approval: ApprovalId,
    },
    /// The cluster was sealed.
    #[n(8)]
    Sealed,
    /// Custodians have unsealed the cluster.
    #[n(9)]
    Unsealed,
    /// An alarm was raised.
    #[n(10)]
    AlarmRaised {
        /// The alarm that was raised.
        #[n(0)]
        alarm: StandingAlarm,
    },
    /// An alarm was cleared.
    #[n(11)]
    AlarmOver {
        /// The alarm that was cleared.
        #[n(0)]
        alarm: StandingAlarm,
    },
    /// A key version has reached 90% or 100% of its usage limit.
    #[n(12)]
    UsageLimit {
        /// The number of the key version.
        #[n(0)]
        version: u32,
        /// The maximum number of encryptions per version.
        #[n(1)]
        limit: u64,
        /// The number of encryptions that nodes can still reserve.
        #[n(2)]
        left: u64,
        /// Whether the key gets a new version at the limit.
        #[n(3)]
        rotates: bool,
    },
    /// A break-glass recovery by the custodians has changed its status.
    #[n(13)]
    Recovery {
        /// The goal of the recovery.
        #[n(0)]
        goal: RecoveryGoal,
        /// The new status of the recovery.
        #[n(1)]
        news: CustodianRecoveryStatus,
    },
    /// A rekey has started, or its shares have become valid.
    #[n(14)]
    Rekey {
        /// The epoch of the new shares once they are valid, or `None` if the rekey has just started.
        #[n(0)]
        epoch: Option<u32>,
    },
    /// Auto-unseal was enabled, changed to another device, or disabled.
    #[n(15)]
    AutoUnseal {
        /// Whether it is enabled now.
        #[n(0)]
        enabled: bool,
    },
    /// One of the key's minimum versions was raised.
    #[n(16)]
    MinVersionRaised {
        /// The oldest version that can be selected to protect new data; 0 for any.
        #[n(0)]
        encryption: u32,
        /// The oldest version that can be used at all; 0 for any.
        #[n(1)]
        decryption: u32,
    },
    /// The key's oldest versions were trimmed, and will be erased.
    #[n(17)]
    TrimScheduled {
        /// The oldest version that stays.
        #[n(0)]
        below: u32,
        /// When the older ones will be erased, in milliseconds since the Unix epoch.
        #[n(1)]
        erases_at_ms: u64,
    },
    /// Trimmed versions were brought back before their erasure.
    #[n(18)]
    TrimCancelled {
        /// The oldest version that is available now.
        #[n(0)]
        oldest: u32,
    },
    /// The key's trimmed versions were erased.
    #[n(19)]
    VersionsErased {
        /// The oldest version that stays.
        #[n(0)]
        below: u32,
    },
    /// The key was made exportable.
    #[n(20)]
    MadeExportable,
    /// Something will soon expire or run out.
    #[n(21)]
    DeadlineNear {
        /// What it is, and when.
        #[n(0)]
        deadline: Box<Deadline>,
    },
    /// An object was revoked.
    #[n(22)]
    Revoked {
        /// Whether its bytes may be known to others.
        #[n(0)]
        is_compromised: bool,
    },
    /// A request no longer waits for approvals.
    #[n(23)]
    ApprovalDecided {
        /// The id of the approval request.
        #[n(0)]
        approval: ApprovalId,
    },
    /// Somebody has gained or lost a role, a group or a credential.
    #[n(24)]
    AccessChanged {
        /// What has changed, and for whom.
        #[n(0)]
        change: Box<AccessChange>,
    },
}

/// The status of a break-glass recovery, as reported in an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CustodianRecoveryStatus {
    /// The recovery was announced, and the delay before it takes effect has started.
    #[n(0)]
    Begun {
        /// The end of the delay, in milliseconds since the Unix epoch.
        #[n(0)]
        due_at_ms: u64,
    },
    /// The recovery ended without taking effect.
    #[n(1)]
    Stopped,
    /// The recovery has taken effect.
    #[n(2)]
    Done,
}
