//! Settings for short-lived keys, whose deletion takes only seconds: the instances that hold them, and the duration of
//! each deletion stage.

use conclave_core::state::State;
use conclave_core::state::record_store::RecordsRead;
use conclave_proto::v1;

use conclave_checker::history::KeyNo;

/// The durations of the deletion stages for the keys of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceDeletionWindows {
    /// Name of the instance.
    pub instance: &'static str,
    /// Grace period from the deletion request to the destruction. The other durations count from the destruction.
    pub grace_ms: u64,
    /// How long a destroyed key can be restored. Its key material is erased afterwards.
    pub restore_ms: u64,
    /// Minimum time from the destruction until the key may be purged.
    pub floor_ms: u64,
    /// Time from the destruction until the key is purged automatically.
    pub purge_ms: u64,
}

/// The instances for short-lived keys. In the second, destroyed keys linger long after their material is erased.
pub const INSTANCES: [InstanceDeletionWindows; 2] = [
    InstanceDeletionWindows {
        instance: "short",
        grace_ms: 2_000,
        restore_ms: 4_000,
        floor_ms: 1_000,
        purge_ms: 6_000,
    },
    InstanceDeletionWindows {
        instance: "lasting",
        grace_ms: 1_000,
        restore_ms: 2_000,
        floor_ms: 1_000,
        purge_ms: 40_000,
    },
];

/// Returns the deletion windows of the instance that holds a short-lived key.
pub fn windows(key: KeyNo) -> &'static InstanceDeletionWindows {
    &INSTANCES[key as usize % INSTANCES.len()]
}

impl InstanceDeletionWindows {
    /// Returns the change that sets these windows in the default policy.
    pub fn policy(&self) -> v1::PolicyChange {
        v1::PolicyChange {
            grace_s: Some(self.grace_ms / 1_000),
            restore_window_s: Some(self.restore_ms / 1_000),
            // It covers the whole window, so it must not delay any restore.
            restore_cooldown_s: Some(self.restore_ms / 1_000),
            purge_floor_s: Some(self.floor_ms / 1_000),
            auto_purge_s: Some(self.purge_ms / 1_000),
            ..v1::PolicyChange::default()
        }
    }
}

/// Whether a member has a key timer that is due by its cluster time but has not fired yet.
pub fn is_behind(records: &dyn RecordsRead) -> bool {
    let state = State(records);
    state.next_deadline_ms().is_some_and(|instant| instant <= state.machine().cluster_time_ms)
}
