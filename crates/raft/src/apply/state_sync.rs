//! Syncs the state file to disk on a separate thread, while the applier keeps running.

use crate::adapter::types::io_error;
use conclave_storage::{
    LogFailure, LogFile, Spawner, StateFile, SyncStart, SyncedChanges, ThreadPriority,
};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};

/// Number of unsynced changed records that triggers a sync before the regular interval. They are held in memory until
/// they are synced.
pub(super) const SYNC_AFTER_RECORDS: usize = 200_000;
/// Number of unsynced records (about 100 MB) at which the applier waits for the running sync. Only a member that is
/// catching up gets this far, and larger syncs cost less per record.
pub(super) const WAIT_AFTER_RECORDS: usize = 2 * SYNC_AFTER_RECORDS;

/// Runs syncs of the state file, one at a time. Callers pass in the current applied index.
pub(super) struct StateSyncer {
    state: StateFile,
    log: LogFile,
    spawner: Arc<dyn Spawner>,
    /// The log index up to which the state is durable. Later entries must stay in the log.
    durable: watch::Sender<Option<u64>>,
    running: Option<RunningSync>,
}

struct RunningSync {
    /// The applied index that this sync makes durable.
    index: Option<u64>,
    done: oneshot::Receiver<()>,
    ended: CompletedSyncGuard,
}

/// Guard for a completed sync. Dropping it lets the sync thread free the synced data, which is too slow to do on the
/// applier. Drop it once new readers no longer get a view of that data.
pub(super) struct CompletedSyncGuard {
    _in_use: oneshot::Sender<Infallible>,
}

impl StateSyncer {
    /// Creates the syncer. `durable` is the applied index of the state file when it was opened.
    pub(super) fn new(
        state: StateFile,
        log: LogFile,
        spawner: Arc<dyn Spawner>,
        durable: Option<u64>,
    ) -> Self {
        Self { state, log, spawner, durable: watch::Sender::new(durable), running: None }
    }

    /// Subscribes to the log index up to which the state is durable.
    pub(super) fn durable(&self) -> watch::Receiver<Option<u64>> {
        self.durable.subscribe()
    }

    /// Returns whether a sync is in progress.
    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Starts a background sync unless one is running. The applier keeps applying entries meanwhile, even while the
    /// sync waits for the log to become durable.
    pub(super) fn begin(&mut self, applied: Option<u64>) -> io::Result<()> {
        if self.running.is_some() {
            return Ok(());
        }
        let sync = match self.state.try_begin_sync() {
            SyncStart::Begun(sync) => sync,
            SyncStart::Durable => {
                self.durable.send_replace(applied);
                return Ok(());
            }
            // An erasure pass is renaming the file. The next request for a sync follows within seconds.
            SyncStart::Busy => return Ok(()),
        };
        let log = self.log.clone();
        let (tell, done) = oneshot::channel();
        let (in_use, unused) = oneshot::channel();
        let work = async move {
            if sync_log_to(&log, applied).await.is_err() {
                // The log failure has already stopped the node.
                return;
            }
            let synced: SyncedChanges = sync.finish();
            // The receiver is gone only if the applier has stopped.
            let _ = tell.send(());
            let _ = unused.await;
            drop(synced);
        };
        self.spawner.spawn("state-sync", ThreadPriority::Background, Box::pin(work))?;
        self.running = Some(RunningSync {
            index: applied,
            done,
            ended: CompletedSyncGuard { _in_use: in_use },
        });
        Ok(())
    }

    /// Waits for the running sync to complete, or returns `None` if there is none. Cancel-safe.
    pub(super) async fn ended(&mut self) -> Option<io::Result<CompletedSyncGuard>> {
        let done = (&mut self.running.as_mut()?.done).await;
        let RunningSync { index, ended, .. } = self.running.take()?;
        Some(done.map_err(|_| io_error("failed to sync the state to disk")).map(|()| {
            self.durable.send_replace(index);
            ended
        }))
    }

    /// Syncs the state on the calling thread, blocking the applier. No other sync may be running.
    pub(super) async fn now(&mut self, applied: Option<u64>) -> io::Result<()> {
        sync_log_to(&self.log, applied).await.map_err(io_error)?;
        self.state.sync();
        self.durable.send_replace(applied);
        Ok(())
    }

    /// Records that an installed snapshot has made the state durable up to `applied`.
    pub(super) fn installed(&mut self, applied: Option<u64>) {
        self.durable.send_replace(applied);
    }
}

/// Waits until the log is durable up to `applied`, so that the state is never synced ahead of the log.
async fn sync_log_to(log: &LogFile, applied: Option<u64>) -> Result<(), LogFailure> {
    if log.synced_index() < applied {
        // The log's queue is ordered, so an empty write completes only after all earlier writes are synced.
        log.write_meta(Vec::new()).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::state::record_store::{Records, Table};
    use conclave_testkit::{FatalErrorRecorder, ManualClock, SMALL_LOG, SimDisk, TaskSpawner};

    /// The log is purged up to the reported durable index, so that index must not advance before the sync.
    #[tokio::test]
    async fn the_state_is_called_durable_after_its_sync() {
        let (disk, fatal) = (Arc::new(SimDisk::default()), FatalErrorRecorder::default());
        let clock = Arc::new(ManualClock::default());
        let state = StateFile::open(disk.clone(), clock, fatal.hook()).unwrap();
        let log = LogFile::open(disk.clone(), &TaskSpawner, fatal.hook(), SMALL_LOG).unwrap();
        log.append((0..8).map(|index| (index, Arc::from([7]))).collect(), Box::new(drop)).unwrap();
        let mut batch = state.begin();
        batch.put(Table::Keys, b"key", b"value".to_vec());
        batch.commit(&[]);
        let mut syncs = StateSyncer::new(state, log.clone(), Arc::new(TaskSpawner), None);
        let durable = syncs.durable();
        let before = disk.syncs();
        syncs.begin(Some(7)).unwrap();
        assert_eq!((disk.syncs(), log.synced_index()), (before, None), "nobody waits for the disk");
        assert_eq!(*durable.borrow(), None);
        drop(syncs.ended().await.unwrap().unwrap());
        assert!(disk.syncs() > before + 1, "log and state");
        assert_eq!(log.synced_index(), Some(7));
        assert_eq!(*durable.borrow(), Some(7));
    }
}
