//! Checks that the timestamps that a leader sends are not in the future.

use super::PeerValidator;
use crate::adapter::types::{LogEntry, LogPayload};
use conclave_core::mutants::Mutant;
use conclave_core::ports::replica::Barrier;
use openraft::EntryPayload;

impl PeerValidator {
    /// Returns whether no entry is stamped in the future, by the local clock or (as that may be slow) the majority's.
    /// Committing needs a majority, so a leader cannot advance time beyond most clocks. Before rejecting, polls the
    /// clocks again in case they have been corrected.
    pub(crate) async fn timestamps_are_past(&self, entries: &[LogEntry]) -> bool {
        let stamps = entries.iter().filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(LogPayload::Command(command)) => {
                Some((entry.log_id.index, command.stamp))
            }
            _ => None,
        });
        // Accept entries that a majority reports as committed, whatever the clocks showed at the time.
        let committed = || self.clock.estimate.majority_commit();
        let are_past = || {
            stamps.clone().all(|(index, stamp)| self.clock.has_come(stamp) || index <= committed())
        };
        if are_past() || Mutant::AnyTimeCounts.active() {
            return true;
        }
        if self.local.voters().is_empty() {
            // This member has just joined and knows no voters whose clocks it could poll.
            return true;
        }
        self.status.repoll_clocks().await;
        are_past()
    }

    /// Validates a read point from the leader. If its time is in the future, substitutes the last applied entry's time;
    /// otherwise readers would see permissions and keys expire early.
    pub(crate) async fn check_read_point(&self, barrier: Barrier) -> Barrier {
        if self.clock.saw_time(barrier.time) {
            return barrier;
        }
        self.status.repoll_clocks().await;
        match self.clock.saw_time(barrier.time) {
            true => barrier,
            false => Barrier { time: self.local.applier.newest().time(), ..barrier },
        }
    }
}
