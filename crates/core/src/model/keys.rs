//! Keys, their versions, and what they protect.

use crate::approvals::policy::ApprovalPolicy;
use crate::codec::Stored;
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId};
use crate::lifecycle::{self, Allowed, DeletionPolicy, KeyAction, KeyState, Situation};
use crate::limits;
use crate::wrapped::WrappedMaterial;
use conclave_formats::Algorithm;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// A key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyRecord {
    /// Its id.
    #[n(0)]
    pub id: KeyId,
    /// The instance it belongs to.
    #[n(1)]
    pub instance: InstanceId,
    /// The ring it lies in.
    #[n(2)]
    pub ring: RingId,
    /// Names beside the id, in the order in which they were given.
    #[n(3)]
    pub aliases: Vec<String>,
    /// What it is for.
    #[cbor(n(4), with = "crate::codec::algorithm")]
    pub algorithm: Algorithm,
    /// Where in its lifecycle.
    #[n(5)]
    pub state: KeyState,
    /// Free text.
    #[n(6)]
    pub description: String,
    /// Free labels.
    #[n(7)]
    pub labels: BTreeMap<String, String>,
    /// The version that protects new data.
    #[n(8)]
    pub primary_version: u32,
    /// When it was created, in milliseconds since the Unix epoch.
    #[n(9)]
    pub created_at_ms: u64,
    /// By whom.
    #[n(10)]
    pub created_by: PrincipalId,
    /// From when on it only decrypts, in milliseconds since the Unix epoch.
    #[n(11)]
    pub expires_at_ms: Option<u64>,
    /// What happens when it is deleted: copied from the instance when the key was created.
    #[n(12)]
    pub policy: DeletionPolicy,
    /// The schedule of its rotations.
    #[n(13)]
    pub rotation: Option<Rotation>,
    /// When it was last rotated, in milliseconds since the Unix epoch.
    #[n(14)]
    pub rotated_at_ms: Option<u64>,
    /// When it was last disabled, in milliseconds since the Unix epoch.
    #[n(15)]
    pub disabled_at_ms: Option<u64>,
    /// The deletion it is in.
    #[n(16)]
    pub deletion: Option<Deletion>,
    /// How many resources are registered …
    #[n(17)]
    pub registrations: u32,
    /// … and how many of them prevent deletion.
    #[n(18)]
    pub protecting: u32,
    /// How many entries its history has had.
    #[n(19)]
    pub history: u64,
    /// Rises by one with every change.
    #[n(20)]
    pub revision: u64,
    /// Log index of the last change.
    #[n(21)]
    pub changed_at: u64,
    /// Who must agree to what is done to it; copied from the instance, or its own.
    #[n(22)]
    pub approvals: Option<ApprovalPolicy>,
    /// Log index of the last command that changed its state, its registrations or that policy: what somebody has agreed
    /// to rests on them.
    #[n(23)]
    pub turned_at: Option<u64>,
    /// Where its material comes from and may go; `None`: from the cluster, and nowhere.
    #[n(24)]
    pub origin: Option<Origin>,
    /// When it was last changed, in milliseconds since the Unix epoch; `None`: never, or before that was written down.
    #[n(25)]
    pub updated_at_ms: Option<u64>,
    /// The end of which people were told in time.
    #[n(26)]
    pub told_end_ms: Option<u64>,
    /// How often each of its versions may encrypt; `None`: as often as the algorithm allows.
    #[n(27)]
    pub usage_limit: Option<UsageLimit>,
    /// Ascending inclusive ranges of version numbers that were lost in a restore. They are never used again.
    #[n(28)]
    pub skipped_versions: Option<Vec<(u32, u32)>>,
}

/// How often each version of a key may encrypt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UsageLimit {
    /// So often.
    #[n(0)]
    pub uses: u64,
    /// Whether the key then gets a new version, if it can. Otherwise it refuses to encrypt.
    #[n(1)]
    pub rotates: bool,
    /// Log index at which it was set: what nodes have reserved before is void.
    #[n(2)]
    pub set_at: u64,
}

/// Where the material of a key comes from, and where it may go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Origin {
    /// Somebody has brought it.
    #[n(0)]
    pub imported: bool,
    /// Whoever may export it gets it.
    #[n(1)]
    pub exportable: bool,
}

impl Stored for KeyRecord {}

impl KeyRecord {
    /// See [`KeyRecord::origin`].
    pub fn origin(&self) -> Origin {
        self.origin.unwrap_or_default()
    }

    /// The number of the next version.
    pub fn next_version(&self) -> u32 {
        let skipped = self.skipped().map(|(_, last)| last);
        skipped.fold(self.primary_version, u32::max).saturating_add(1)
    }

    /// How many versions it has. Skipped numbers do not count.
    pub fn version_count(&self) -> u32 {
        let below = self.skipped().filter(|(_, last)| *last < self.primary_version);
        self.primary_version - below.map(|(first, last)| last - first + 1).sum::<u32>()
    }

    /// Whether a restore has skipped this version number.
    pub fn has_skipped(&self, version: u32) -> bool {
        self.skipped().any(|(first, last)| (first..=last).contains(&version))
    }

    fn skipped(&self) -> impl Iterator<Item = (u32, u32)> {
        self.skipped_versions.iter().flatten().copied()
    }

    /// Whether the material of all versions is gone.
    pub fn is_erased(&self) -> bool {
        self.deletion.as_ref().is_some_and(|deletion| deletion.erased)
    }

    /// Whether its deletion waits for the confirmation of a restore.
    pub fn is_held(&self) -> bool {
        self.deletion.as_ref().is_some_and(|deletion| deletion.hold == Some(Hold::Waiting))
    }

    /// Whether it gets a new version when the primary one is used up. The last versions are kept for people: whoever may
    /// only encrypt must not use them up.
    pub fn rotates_at_limit(&self) -> bool {
        let can = !self.origin().imported
            && self.state != KeyState::Deactivated
            && self.version_count() < limits::VERSIONS_WARNED;
        can && self.usage_limit.is_some_and(|limit| limit.rotates)
    }

    /// The actions that it allows at a time in milliseconds since the Unix epoch. What is erased is not
    /// restored, whatever its state would allow.
    pub fn allowed(&self, now_ms: u64) -> Allowed {
        let erased = self.is_erased();
        let by_state = lifecycle::allowed(&self.policy, self.situation(now_ms));
        by_state.actions().filter(|action| !erased || *action != KeyAction::Restore).collect()
    }

    /// What the lifecycle table judges by, at a time in milliseconds since the Unix epoch.
    pub fn situation(&self, now_ms: u64) -> Situation {
        Situation {
            state: self.state,
            expired: self.expires_at_ms.is_some_and(|end| now_ms >= end),
            asked_from: self.deletion.as_ref().map_or(self.state, |deletion| deletion.asked_from),
        }
    }
}

/// A schedule of rotations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rotation {
    /// The period, in milliseconds.
    #[n(0)]
    pub every_ms: u64,
    /// When the next one is due, in milliseconds since the Unix epoch.
    #[n(1)]
    pub next_at_ms: u64,
    /// Off: the key has as many versions as it can have.
    #[n(2)]
    pub on: bool,
}

/// A deletion under way. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Deletion {
    /// When it was asked for.
    #[n(0)]
    pub requested_at_ms: u64,
    /// By whom.
    #[n(1)]
    pub requested_by: PrincipalId,
    /// In which state the key was then.
    #[n(2)]
    pub asked_from: KeyState,
    /// Whether registrations do not hold it up.
    #[n(3)]
    pub force: bool,
    /// When the key was destroyed.
    #[n(4)]
    pub destroyed_at_ms: Option<u64>,
    /// Whether the material of all versions is gone.
    #[n(5)]
    pub erased: bool,
    /// Set if a restore has found the key destroyed.
    #[n(6)]
    pub hold: Option<Hold>,
}

impl Deletion {
    /// When the restore window and the time to the automatic purge started; `None` if they are not running.
    pub fn windows_from_ms(&self) -> Option<u64> {
        match self.hold {
            None => self.destroyed_at_ms,
            Some(Hold::Waiting) => None,
            Some(Hold::ReleasedAt(at_ms)) => Some(at_ms),
        }
    }
}

/// The hold that a restore puts on the timers of a destroyed key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Hold {
    /// Nobody has confirmed the restore yet.
    #[n(0)]
    Waiting,
    /// The timers started again at this time, in milliseconds since the Unix epoch.
    #[n(1)]
    ReleasedAt(#[n(0)] u64),
}

/// A version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct VersionRecord {
    /// Number, from 1.
    #[n(0)]
    pub version: u32,
    /// Its own switch.
    #[n(1)]
    pub enabled: bool,
    /// When it was made, in milliseconds since the Unix epoch.
    #[n(2)]
    pub created_at_ms: u64,
    /// The wrapped material; `None`: erased.
    #[n(3)]
    pub material: Option<WrappedMaterial>,
    /// Log index of the last change.
    #[n(4)]
    pub changed_at: u64,
    /// How many encryptions nodes have reserved while the key had a usage limit.
    #[n(5)]
    pub reserved: Option<u64>,
}

impl Stored for VersionRecord {}

impl VersionRecord {
    /// How many encryptions nodes can still reserve.
    pub fn uses_left(&self, limit: UsageLimit) -> u64 {
        limit.uses.saturating_sub(self.reserved.unwrap_or(0))
    }
}

/// A resource that a key protects.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RegistrationRecord {
    /// Its name: a URI, ARN, CRN or the like.
    #[n(0)]
    pub resource: String,
    /// Free text.
    #[n(1)]
    pub description: String,
    /// Whether the key must not be deleted while it stands.
    #[n(2)]
    pub prevent_deletion: bool,
    /// The primary version when it was registered.
    #[n(3)]
    pub version: u32,
    /// When it was registered, in milliseconds since the Unix epoch.
    #[n(4)]
    pub registered_at_ms: u64,
    /// By whom.
    #[n(5)]
    pub registered_by: PrincipalId,
}

impl Stored for RegistrationRecord {}
