//! The alarm for two clusters that have one name and one CA, as a recovery leaves them if the old nodes return.

use super::StatusReporter;
use conclave_core::feature_levels;
use conclave_core::health::alarms::AlarmKind;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// A leader introduces itself to its former peers every ten seconds, so the other cluster is gone after this time.
const CLEARS_AFTER: Duration = Duration::from_secs(30);

impl StatusReporter {
    /// Notes the cluster of a peer that has shown a valid certificate.
    pub(crate) fn note_cluster_of(&self, node_id: u32, theirs: Option<Uuid>) {
        let local = &self.local;
        let Some((theirs, own)) =
            theirs.zip(local.cluster_id()).filter(|(theirs, own)| theirs != own)
        else {
            return;
        };
        // A member of an earlier release could not read a report with this alarm.
        if local.applier.newest().feature_level() >= feature_levels::SITES {
            let text = format!(
                "node {node_id} runs in cluster {theirs}, but this is cluster {own}; a key that one of them disables can still work in the other"
            );
            let next = "stop the nodes of the older cluster, and bar each from starting again: conclave operator retire";
            local.deps.alarms.raise(
                AlarmKind::OtherHistory,
                text,
                next,
                local.deps.clock.wall_ms(),
            );
            *self.other_history_met.lock() = Some(Instant::now());
        }
    }

    pub(super) fn clear_other_history_if_gone(&self) {
        if self.other_history_met.lock().take_if(|at| at.elapsed() > CLEARS_AFTER).is_some() {
            self.local.deps.alarms.clear(AlarmKind::OtherHistory);
        }
    }
}
