//! Counters of the machine, and what it remembers.

use crate::approvals::policy::ApprovalPolicy;
use crate::codec::Stored;
use crate::ids::KeyId;
use crate::{features, limits};
use minicbor::{Decode, Encode};
use uuid::Uuid;

/// What is remembered of the requests of one principal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct MemoryRecord {
    /// How many.
    #[n(0)]
    pub requests: u64,
    /// Log index of the newest one that was forgotten.
    #[n(1)]
    pub floor: u64,
    /// None is older than this, on the unscaled clock.
    #[n(2)]
    pub oldest_ms: u64,
}

impl Stored for MemoryRecord {}

impl MemoryRecord {
    /// From when on a tick looks for requests that are too old: at full hours, or each request of a principal
    /// that is never heard of again would cost an entry of its own.
    pub fn next_ms(&self) -> Option<u64> {
        let end_ms = self.oldest_ms.checked_add(limits::REQUEST_MEMORY_MS);
        end_ms?.checked_next_multiple_of(limits::HOUR_MS).filter(|_| self.requests > 0)
    }
}

/// Counters of the machine itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct MachineRecord {
    /// The newest stamp: cluster time.
    #[n(0)]
    pub cluster_time_ms: u64,
    /// The newest stamp on the clock that no development clock rate speeds up.
    #[n(1)]
    pub unscaled_ms: u64,
    /// The clock rate of that stamp; 1 but in development.
    #[n(2)]
    pub clock_rate: u32,
    /// The least time from a request to delete a key until its material is out of reach.
    #[n(3)]
    pub deletion_floor_ms: u64,
    /// Number of the next event.
    #[n(4)]
    pub next_event: u64,
    /// How many requests are remembered, of all principals.
    #[n(5)]
    pub remembered: u64,
    /// Sequence number of the next audit record.
    #[n(6)]
    pub next_audit: u64,
    /// Hash of the newest audit record.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub audit_head: [u8; 32],
    /// See [`MachineRecord::feature_level`].
    #[n(8)]
    pub feature_level: Option<u32>,
    /// Who must agree to what in the whole cluster.
    #[n(9)]
    pub approvals: Option<ApprovalPolicy>,
    /// How many instances are closing.
    #[n(10)]
    pub closing: Option<u32>,
    /// Since when cluster time does not follow the wall clocks of a majority, because nothing explains how far they are
    /// ahead.
    #[n(11)]
    pub held: Option<HeldTime>,
    /// The public half of the key that proves commands, see [`super::SealRecord::command_key`].
    #[cbor(n(12), with = "minicbor::bytes")]
    pub command_key: Option<[u8; 32]>,
    /// See [`super::SealRecord::lineage`].
    #[cbor(n(13), with = "minicbor::bytes")]
    pub lineage: Option<[u8; 16]>,
    /// How often nodes make backups by themselves; `None`: never.
    #[n(14)]
    pub backups: Option<BackupSchedule>,
    /// `None`: members have no files for audit records yet.
    #[n(15)]
    pub kept_audit: Option<KeptAudit>,
    /// Keys up to this one have their warnings planned: members of older releases did not.
    #[n(16)]
    pub warnings_planned: Option<KeyId>,
    /// Log index at which the cluster reached [`features::ACCEPTED_APPROVERS`].
    #[n(17)]
    pub acceptances_since: Option<u64>,
    /// Present while an instance may have a [`super::PolicySweep`].
    #[n(18)]
    pub sweeps_policies: Option<bool>,
    /// Set while ticks release the keys that a confirmed restore still holds.
    #[n(19)]
    pub releases_holds: Option<bool>,
    /// When a backup was last saved by hand, in cluster time.
    #[n(20)]
    pub backup_saved_ms: Option<u64>,
}

/// Which audit records are in the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeptAudit {
    /// Number of the oldest one.
    #[n(0)]
    pub first: u64,
    /// Those before this number are in files of the members.
    #[n(1)]
    pub floor: u64,
}

/// When each unsealed node makes a backup of its own, and where to.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BackupSchedule {
    /// The time from one backup to the next, in milliseconds.
    #[n(0)]
    pub every_ms: u64,
    /// How many of them each node keeps.
    #[n(1)]
    pub keep: u32,
    /// An absolute path on the host of each node.
    #[n(2)]
    pub folder: String,
}

/// Wall clocks that cluster time does not follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HeldTime {
    /// Cluster time since which they agree, in milliseconds since the Unix epoch.
    #[n(0)]
    pub since_ms: u64,
    /// The time of the entry before: machines that have started since cannot tell how long they were off.
    #[n(1)]
    pub last_ms: u64,
    /// About how far they are ahead, in milliseconds.
    #[n(2)]
    pub ahead_ms: u64,
    /// Whether the audit chain says so.
    #[n(3)]
    pub noted: bool,
}

impl Stored for MachineRecord {}

impl MachineRecord {
    /// Whether cluster time has ever passed at another rate than real time.
    pub fn was_scaled(&self) -> bool {
        self.clock_rate > 1 || self.cluster_time_ms > self.unscaled_ms
    }

    /// Number of the oldest audit record in the state.
    pub fn audit_begins(&self) -> u64 {
        let newest = self.next_audit.saturating_sub(limits::AUDIT_RECORDS);
        self.kept_audit.map_or(newest, |kept| kept.first)
    }

    /// What every member understands, see [`crate::features`].
    pub fn feature_level(&self) -> u32 {
        self.feature_level.unwrap_or(1)
    }

    /// Whether keys of older releases are still to get their warnings.
    pub fn has_unplanned_warnings(&self) -> bool {
        let is_done = self.warnings_planned == Some(KeyId(Uuid::max()));
        self.feature_level() >= features::NOTICES && !is_done
    }

    /// The time of the newest entry.
    pub fn time(&self) -> crate::stamp::Stamp {
        crate::stamp::Stamp {
            at_ms: self.cluster_time_ms,
            unscaled_ms: self.unscaled_ms,
            rate: self.clock_rate.max(1),
            ahead_ms: None,
        }
    }

    /// Goes on to this time.
    pub(crate) fn reach(&mut self, time: crate::stamp::Stamp) {
        self.cluster_time_ms = time.at_ms;
        self.unscaled_ms = time.unscaled_ms;
        self.clock_rate = time.rate;
    }
}
