//! Audit records of the snapshots that this member sends.

use crate::adapter::types::SnapshotMeta;
use crate::config::RaftDependencies;
use conclave_core::audit::journal::{DataPlaneLog, DataPlaneRecord, Operation};
use conclave_core::ports::platform::Clock;
use conclave_storage::SnapshotFile;
use std::sync::Arc;

/// Records outgoing snapshots in the node's audit journal of state copies.
#[derive(Clone)]
pub(crate) struct SnapshotSendAuditor {
    journal: Option<Arc<dyn DataPlaneLog>>,
    clock: Arc<dyn Clock>,
}

impl SnapshotSendAuditor {
    pub(crate) fn new(deps: &RaftDependencies) -> Self {
        let journal = deps.audit.uses.copies().map(|it| it.clone() as Arc<dyn DataPlaneLog>);
        Self { journal, clock: deps.clock.clone() }
    }

    /// Records a snapshot before its first byte is sent. If the journal cannot be written, the snapshot is logged and
    /// sent anyway: the quorum may depend on it.
    pub(crate) fn record(&self, node: u32, meta: &SnapshotMeta, file: &SnapshotFile) {
        let Some(journal) = &self.journal else { return };
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let mut copy = DataPlaneRecord::of_copy(
            Operation::SendSnapshot,
            self.clock.wall_ms(),
            index,
            file.len(),
        );
        copy.details.recipient = Some(node);
        if journal.append(&[copy]).is_err() {
            tracing::error!(node, index, "cannot write the audit record for an outgoing snapshot");
        }
    }
}
