//! Key usage counters. Each node counts uses as it audits them, and reports to the cluster every few seconds. A report
//! whose response is lost is resent with the same sequence number, so that each use counts once.

use conclave_core::audit::journal::{AuditOutcome, DataPlaneRecord, Operation};
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::keys::usage_counts::hour_of;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Maximum number of unreported counters held in memory: about 10 MB.
pub const MAX_UNREPORTED_COUNTERS: usize = 100_000;

/// Identifies one usage counter: key version, operation, principal and hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UsageCounterKey {
    pub(super) key: KeyId,
    pub(super) version: u32,
    pub(super) operation: Operation,
    pub(super) principal: PrincipalId,
    hour: u32,
}

/// The value of a usage counter: the number of uses and the time of the last one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct UsageCounterValue {
    pub(super) count: u64,
    pub(super) last_ms: u64,
}

pub(super) type UsageCounterMap = BTreeMap<UsageCounterKey, UsageCounterValue>;

/// Counts the key uses that this node has not reported to the cluster yet.
#[derive(Default)]
pub struct UsageCounters(Mutex<UnreportedUsage>);

#[derive(Default)]
struct UnreportedUsage {
    /// The most recently used counter, kept outside the map because consecutive uses usually share a counter.
    newest: Option<(UsageCounterKey, UsageCounterValue)>,
    others: UsageCounterMap,
}

impl UsageCounters {
    /// Counts the successful uses. Returns the number of uses dropped because the counter table is full.
    pub fn add(&self, uses: &[DataPlaneRecord]) -> u64 {
        let mut waiting = self.0.lock();
        let granted = uses.iter().filter(|used| used.verdict == AuditOutcome::Ok);
        granted.map(|used| waiting.add(used)).sum()
    }

    pub(super) fn take(&self) -> UsageCounterMap {
        let mut waiting = self.0.lock();
        waiting.merge_newest();
        std::mem::take(&mut waiting.others)
    }
}

impl UnreportedUsage {
    fn add(&mut self, used: &DataPlaneRecord) -> u64 {
        let (Some(key), Some(version)) = (used.key, used.version) else { return 0 };
        let mut lost = 0;
        let (operation, principal) = (used.operation, used.principal);
        let kind =
            UsageCounterKey { key, version, operation, principal, hour: hour_of(used.at_ms) };
        if self.newest.is_none_or(|(newest, _)| newest != kind) {
            lost = self.merge_newest();
            self.newest = Some((kind, UsageCounterValue::default()));
        }
        if let Some((_, counted)) = &mut self.newest {
            counted.count += 1;
            counted.last_ms = counted.last_ms.max(used.at_ms);
        }
        lost
    }

    /// Merges the most recent counter into the map. Returns the number of uses dropped because the map is full.
    fn merge_newest(&mut self) -> u64 {
        let Some((kind, counted)) = self.newest.take() else { return 0 };
        if self.others.len() >= MAX_UNREPORTED_COUNTERS && !self.others.contains_key(&kind) {
            return counted.count;
        }
        let before = self.others.entry(kind).or_default();
        before.count += counted.count;
        before.last_ms = before.last_ms.max(counted.last_ms);
        0
    }
}
