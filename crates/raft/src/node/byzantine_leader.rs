//! Lets the simulator act as a Byzantine leader. Not compiled into release builds.
//!
//! A forged payload is an ordinary log entry, which this member replicates as the legitimate Raft leader.

use super::RaftNode;
use crate::adapter::types::{LogPayload, SeededRuntime};

impl RaftNode {
    /// Appends `payload` to the log without any validation. Does nothing if this member is not the leader.
    pub async fn forge(&self, payload: LogPayload) {
        if let Some(raft) = self.inner.local.consensus() {
            let written = raft.client_write_ff(payload, None);
            // Ignore the error: if Raft has stopped, this member is not the leader.
            let _ = SeededRuntime::scope(self.inner.local.next_seed(), written).await;
        }
    }
}
