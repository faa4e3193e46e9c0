//! Snapshots on their way: one of this member's state for another member, and one that arrives.
//!
//! What this member has applied is durable in the state file, so a snapshot "of its own" is a mark in
//! the log: up to where the state needs no entries. Bytes are written when a member needs them.

use super::applied::{membership_hash, read_applied, snapshot_applied};
use crate::types::{LogId, Membership, SnapshotMeta, io_error};
use conclave_core::digest::StateDigest;
use conclave_core::records::Table;
use conclave_core::state::MEMBERSHIP;
use conclave_storage::{
    NewState, Priority, ReadTxn, SnapshotError, SnapshotFile, SnapshotItem, SnapshotStore,
    SnapshotStream, Spawner, StateFile,
};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Chunks that may wait for the disk before the network waits.
const CHUNKS_WAITING: usize = 16;

/// A snapshot in the hands of consensus.
#[derive(Debug)]
pub enum SnapshotData {
    /// This member's state, fixed; its bytes are not written yet.
    State(Box<ReadTxn>),
    /// One of this member's that is being sent already.
    File(SnapshotFile),
    /// The state of another member, which is to replace this one's.
    New(Lent),
}

/// A new state, lent by the thread that has built it. If it is not needed it goes back there: to remove it takes
/// syncs of the disk, for which consensus must not wait.
#[derive(Debug)]
pub struct Lent(Option<(NewState, oneshot::Sender<NewState>)>);

impl Lent {
    /// For good.
    fn take(mut self) -> Option<NewState> {
        self.0.take().map(|(state, _)| state)
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some((state, lender)) = self.0.take() {
            // A lender that is gone was a node that stops.
            let _ = lender.send(state);
        }
    }
}

/// A snapshot that has arrived: what it covers, and a state file that was built from it.
pub(crate) struct Arrived {
    pub(crate) meta: SnapshotMeta,
    pub(crate) digest: StateDigest,
    /// Whether its records say that the membership is the one that it came with.
    pub(crate) has_its_membership: bool,
    pub(crate) state: Lent,
}

/// What a state covers.
pub(super) fn covered_by_state(read: &ReadTxn) -> io::Result<SnapshotMeta> {
    let applied = read_applied(read)?;
    Ok(SnapshotMeta { last_log_id: applied.last, last_membership: applied.membership })
}

/// What a file covers, by its own word.
pub(super) fn covered_by_file(file: &SnapshotFile) -> io::Result<SnapshotMeta> {
    let applied = snapshot_applied(file)?;
    Ok(SnapshotMeta { last_log_id: applied.last, last_membership: applied.membership })
}

/// Whether the records in a file say that this is the membership. Those of a state in which no release has noted it yet do
/// not say.
fn has_membership(file: &SnapshotFile, membership: &Membership) -> io::Result<bool> {
    for item in file.reader()? {
        match item? {
            SnapshotItem::Record { table: Table::Meta, key, value } if key == MEMBERSHIP => {
                return Ok(value == membership_hash(membership));
            }
            SnapshotItem::Record { table, .. } if table != Table::Meta => break,
            _ => {}
        }
    }
    Ok(true)
}

/// The snapshots that this member sends and receives.
#[derive(Clone)]
pub(crate) struct Snapshots {
    state: StateFile,
    store: SnapshotStore,
    spawner: Arc<dyn Spawner>,
    sending: Arc<Sending>,
}

#[derive(Default)]
struct Sending {
    /// How many are being written or sent, or were taken a moment ago.
    under_way: AtomicUsize,
    /// The newest that was written, until one was taken: a second attempt does not write it again.
    written: Mutex<Option<SnapshotFile>>,
    /// How many in succession took too long to write.
    too_slow: AtomicU32,
}

/// How long the entries after a snapshot are kept when it was taken: until the member follows, one
/// append may fail.
const CATCHING_UP: Duration = Duration::from_secs(2);

/// How often the time to write one is doubled: up to an hour.
const MOST_DOUBLINGS: u32 = 6;

/// How long a file that was never taken is there for the next attempt: whoever waits for it may have
/// another leader now.
const WRITTEN_FOR: Duration = Duration::from_secs(600);

impl Snapshots {
    pub(crate) fn new(
        state: StateFile,
        store: SnapshotStore,
        spawner: Arc<dyn Spawner>,
    ) -> Snapshots {
        Snapshots { state, store, spawner, sending: Arc::default() }
    }

    /// The last entry that this member has applied.
    pub(crate) fn applied(&self) -> io::Result<Option<LogId>> {
        Ok(read_applied(&self.state.read())?.last)
    }

    /// Whether a member is being sent one: the entries after it are needed then.
    pub(crate) fn are_sent(&self) -> bool {
        self.sending.under_way.load(Ordering::Acquire) > 0
    }

    /// The snapshot that was written and not taken yet.
    pub(super) fn written(&self) -> Option<SnapshotFile> {
        self.sending.written().clone()
    }

    /// It is of no more use: nobody waits for it, or the log does not have the entries after it.
    pub(crate) fn forget_written(&self) {
        *self.sending.written() = None;
    }

    /// Writes what is to be sent, unless that was done before.
    pub(crate) async fn prepare(&self, data: SnapshotData) -> io::Result<Outgoing> {
        let under_way = UnderWay::begin(&self.sending);
        let file = self.file_of(data).await?;
        let is_new = self.sending.written().replace(file.clone()).is_none();
        if is_new {
            let sending = self.sending.clone();
            tokio::spawn(async move {
                tokio::time::sleep(WRITTEN_FOR).await;
                *sending.written() = None;
            });
        }
        Ok(Outgoing { file, under_way })
    }

    /// A copy of this member's state, with the index of its last entry.
    pub(crate) async fn copy(&self) -> io::Result<(u64, SnapshotFile)> {
        let read = self.state.read();
        let index = read_applied(&read)?.index().unwrap_or(0);
        Ok((index, self.file_of(SnapshotData::State(Box::new(read))).await?))
    }

    /// The bytes, written on a thread of its own while writes to the state go on. It gives way to whoever else
    /// works; after a failure it does not, and has twice as long: the member waits for it.
    async fn file_of(&self, data: SnapshotData) -> io::Result<SnapshotFile> {
        let read = match data {
            SnapshotData::State(read) => read,
            SnapshotData::File(file) => return Ok(file),
            SnapshotData::New(_) => return Err(io_error("this is to be installed, not sent")),
        };
        let (store, sending) = (self.store.clone(), self.sending.clone());
        let failures = sending.too_slow.load(Ordering::Relaxed);
        let priority = if failures == 0 { Priority::Background } else { Priority::Normal };
        let (done, waiting) = oneshot::channel();
        let build = async move {
            let stream = SnapshotStream::new(*read, Vec::new());
            let built = store.build(stream.times_as_long(1 << failures.min(MOST_DOUBLINGS)));
            let is_too_slow = matches!(built, Err(SnapshotError::TooSlow { .. }));
            sending.too_slow.store(if is_too_slow { failures + 1 } else { 0 }, Ordering::Relaxed);
            // Whoever asked has gone when the leader changed or the node stops.
            let _ = done.send(built);
        };
        self.spawner.spawn("snapshot", priority, Box::pin(build))?;
        let built = waiting.await.map_err(|_| io_error("the snapshot thread ended"))?;
        Ok(built?)
    }

    /// The state that is to replace this member's.
    pub(super) async fn new_state(&self, data: SnapshotData) -> io::Result<NewState> {
        match data {
            SnapshotData::New(lent) => {
                lent.take().ok_or_else(|| io_error("the new state is installed already"))
            }
            written => Ok(self.state.build(&self.file_of(written).await?)?),
        }
    }

    /// Begins to receive one, beside the consensus thread: until the new state is complete, this member
    /// votes and answers as before.
    pub(crate) fn receive(&self) -> io::Result<SnapshotReceiver> {
        let (mut writer, state) = (self.store.begin()?, self.state.clone());
        let (chunks, mut arriving) = mpsc::channel::<Vec<u8>>(CHUNKS_WAITING);
        let (done, finished) = oneshot::channel();
        let write = async move {
            let mut result = Ok(());
            while let Some(chunk) = arriving.recv().await {
                result = writer.write_chunk(&chunk);
                if result.is_err() {
                    break;
                }
            }
            let (lender, returned) = oneshot::channel();
            let arrived = result.map_err(io::Error::from).and_then(|()| {
                let file = writer.finish()?;
                let new = state.build(&file)?;
                let (meta, digest) = (covered_by_file(&file)?, new.digest());
                let has_its_membership = has_membership(&file, &meta.last_membership)?;
                let state = Lent(Some((new, lender)));
                Ok(Arrived { meta, digest, has_its_membership, state })
            });
            // The sender is gone when it gave up; the files go with it then.
            let _ = done.send(arrived);
            drop(returned.await);
        };
        self.spawner.spawn("snapshot-receive", Priority::Normal, Box::pin(write))?;
        Ok(SnapshotReceiver { chunks, finished })
    }
}

impl Sending {
    fn written(&self) -> parking_lot::MutexGuard<'_, Option<SnapshotFile>> {
        self.written.lock()
    }
}

/// A snapshot to be sent; entries after it stay in the log until this is dropped.
pub(crate) struct Outgoing {
    pub(crate) file: SnapshotFile,
    under_way: UnderWay,
}

impl Outgoing {
    /// The member has it.
    pub(crate) fn taken(self) {
        *self.under_way.0.written() = None;
        tokio::spawn(async move {
            tokio::time::sleep(CATCHING_UP).await;
            drop(self.under_way);
        });
    }
}

/// Counts as under way until it is dropped.
struct UnderWay(Arc<Sending>);

impl UnderWay {
    fn begin(sending: &Arc<Sending>) -> UnderWay {
        sending.under_way.fetch_add(1, Ordering::AcqRel);
        UnderWay(sending.clone())
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.under_way.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Takes the bytes of a snapshot.
pub(crate) struct SnapshotReceiver {
    chunks: mpsc::Sender<Vec<u8>>,
    finished: oneshot::Receiver<io::Result<Arrived>>,
}

impl SnapshotReceiver {
    /// Hands bytes over; waits while the disk is behind.
    pub(crate) async fn write(&self, chunk: Vec<u8>) -> io::Result<()> {
        self.chunks.send(chunk).await.map_err(|_| io_error("the snapshot could not be written"))
    }

    /// All bytes were handed over: verifies them, and builds the state that they hold.
    pub(crate) async fn finish(self) -> io::Result<Arrived> {
        drop(self.chunks);
        self.finished.await.map_err(|_| io_error("the snapshot thread ended"))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_storage::limits::MAX_READ_AGE_MS;
    use conclave_testkit::{FatalLog, ManualClock, SimDisk, TaskSpawner};

    /// Or else a leader that is always busy could never send one.
    #[tokio::test]
    async fn a_snapshot_that_took_too_long_is_given_more_time() {
        let (disk, clock) = (Arc::new(SimDisk::default()), Arc::new(ManualClock::default()));
        let fatal = FatalLog::default().hook();
        let state = StateFile::open(disk.clone(), clock.clone(), fatal).unwrap();
        let store = SnapshotStore::open(disk).unwrap();
        let snapshots = Snapshots::new(state.clone(), store, Arc::new(TaskSpawner));
        let mut written = Vec::new();
        for times in [1, 1, 3, 3, 2, 1] {
            let read = Box::new(state.read());
            clock.advance_ms(MAX_READ_AGE_MS * times + 1);
            written.push(snapshots.file_of(SnapshotData::State(read)).await.is_ok());
        }
        assert_eq!(written, [false, true, false, false, true, false]);
    }
}
