//! Implements openraft's `RaftStateMachine` on top of the applier.

use super::applied_meta::read_applied;
use super::applier::{ApplierHandle, ApplierJob, BATCH, EntryToApply};
use super::snapshot_transfer::{
    SnapshotData, SnapshotTransfers, covered_by_file, covered_by_state,
};
use crate::adapter::types::{LogId, Membership, SnapshotMeta, TypeConfig, io_error};
use conclave_storage::{LogFile, ReadTxn, SnapshotTempDir, Spawner, StateFile};
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::SnapshotOf;
use std::io;
use std::sync::Arc;

/// Maximum entries by which the log may exceed its retention while a snapshot is being sent. If the entries after the
/// snapshot were purged, the receiver would need another snapshot.
const MAX_EXTRA_ENTRIES_FOR_SNAPSHOT: u64 = 200_000;

/// The state machine as openraft sees it: a handle to the applier and to the snapshots.
#[derive(Clone)]
pub struct StateMachineAdapter {
    state: StateFile,
    applier: ApplierHandle,
    pub(crate) snapshots: SnapshotTransfers,
    log: LogFile,
    /// Index of the latest snapshot (purge point) given to openraft, or of the first attempt if there is none yet.
    marked: Option<u64>,
}

impl StateMachineAdapter {
    /// Combines the state, its applier and the snapshot store. `spawner` runs the threads that write snapshots.
    pub fn new(
        state: StateFile,
        applier: ApplierHandle,
        snapshots: SnapshotTempDir,
        spawner: Arc<dyn Spawner>,
        log: LogFile,
    ) -> Self {
        let snapshots = SnapshotTransfers::new(state.clone(), snapshots, spawner);
        Self { state, applier, snapshots, log, marked: None }
    }

    /// Returns whether log purging should be postponed because a snapshot is being sent to a peer.
    fn keeps_entries(&mut self, index: u64) -> bool {
        let grown = index.saturating_sub(*self.marked.get_or_insert(index));
        self.snapshots.are_sent() && grown < MAX_EXTRA_ENTRIES_FOR_SNAPSHOT
    }

    /// Returns the snapshot file written for an earlier send attempt, if the log still has the entries after it.
    fn written(&self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotData>>> {
        let Some(file) = self.snapshots.written() else { return Ok(None) };
        let meta = covered_by_file(&file)?;
        if Some(index_of(&meta)) < self.log.purged_index() {
            self.snapshots.forget_written();
            return Ok(None);
        }
        Ok(Some(Snapshot { meta, snapshot: SnapshotData::File(file) }))
    }
}

fn index_of(covered: &SnapshotMeta) -> u64 {
    covered.last_log_id.map_or(0, |id| id.index)
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), io::Error> {
        self.applier.flush().await?;
        let meta = read_applied(&self.state.read())?;
        Ok((meta.last, meta.membership))
    }

    /// Returns once the entries are queued, not applied, so that several calls can share a transaction. Nothing relies
    /// on openraft's applied index: the applier responds to proposals, read barriers wait for the applier's index, and
    /// the log is purged only as far as the state is synced.
    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + Send,
    {
        let mut work: Vec<EntryToApply> = Vec::new();
        while let Some(entry) = entries.next().await {
            work.push(entry?);
            if work.len() == BATCH {
                let full = std::mem::take(&mut work);
                self.applier.apply(full).await?;
            }
        }
        if work.is_empty() {
            return Ok(());
        }
        self.applier.apply(work).await
    }

    /// Building a snapshot only marks the index up to which the log may be purged. Unless forced, it is postponed while
    /// a snapshot is being sent to a peer.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let builder = self.get_snapshot_builder().await;
        let Ok(now) = &builder.covered else { return Some(builder) };
        let index = index_of(now);
        if !force && self.keeps_entries(index) {
            return None;
        }
        self.marked = Some(index);
        Some(builder)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // Ignore the error: if the applier has stopped, so has Raft, and there is nothing to wait for.
        let _ = self.applier.flush().await;
        let read = self.state.read();
        SnapshotBuilder { covered: covered_by_state(&read), read: Some(read) }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        self.snapshots.forget_written();
        let state = self.snapshots.new_state(snapshot).await?;
        self.marked = Some(index_of(meta));
        self.applier.run(|done| ApplierJob::Install { state, done }).await
    }

    /// openraft calls this at startup, to find the first log entry it needs, and whenever it has to send a snapshot to
    /// a peer.
    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotData>>, io::Error> {
        if let Some(written) = self.written()? {
            return Ok(Some(written));
        }
        let read = self.state.read();
        let meta = covered_by_state(&read)?;
        let is_empty = meta.last_log_id.is_none();
        Ok((!is_empty).then_some(Snapshot { meta, snapshot: SnapshotData::State(Box::new(read)) }))
    }
}

/// Captures the state at one log index as a snapshot for openraft, without writing a file.
pub struct SnapshotBuilder {
    covered: io::Result<SnapshotMeta>,
    read: Option<ReadTxn>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotData>, io::Error> {
        let read =
            self.read.take().ok_or_else(|| io_error("a snapshot builder can be used only once"))?;
        let meta =
            std::mem::replace(&mut self.covered, Err(io_error("the snapshot was already built")))?;
        Ok(Snapshot { meta, snapshot: SnapshotData::State(Box::new(read)) })
    }
}
