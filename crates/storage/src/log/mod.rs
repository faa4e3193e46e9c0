//! The Raft log store (`log/`): indexed entries and a few metadata records in append-only segments. All writes go
//! through one ordered queue with group commit. Entries and metadata are opaque bytes.

mod disk_reader;
mod record;
mod retained_entries;
mod segment_format;
mod segments;
mod shared_state;
mod writer;

use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use crate::disk::{Disk, Spawner, ThreadPriority};
use crate::error::OpenError;
use crate::fatal::FatalHook;
use crate::limits::{LOG_IN_MEMORY, LOG_SEGMENT_BYTES};
use disk_reader::{DiskEntryReader, EntryReadRequest};
use segments::LogSegments;
use shared_state::{LogOperation, SharedLogState};

pub use conclave_core::node_settings::LOG_DIRECTORY;

/// Options for opening the Raft log.
#[derive(Clone, Copy, Debug)]
pub struct LogOptions {
    /// Size at which a segment is rotated.
    pub segment_bytes: u64,
    /// Number of the newest entries to cache in memory. Older entries are read from disk on demand.
    pub in_memory: usize,
    /// Checksum salt, random at each start, so that a client cannot craft an entry that parses as a valid frame.
    pub salt: u64,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { segment_bytes: LOG_SEGMENT_BYTES, in_memory: LOG_IN_MEMORY, salt: 0 }
    }
}

/// The name of a metadata record in the log. Names that start with `#` are reserved for this crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetaKey(&'static str);

impl MetaKey {
    /// Creates a key. Panics if `name` is empty or starts with `#`.
    pub const fn new(name: &'static str) -> Self {
        assert!(!name.is_empty() && name.as_bytes()[0] != b'#', "the name is reserved");
        Self(name)
    }

    /// Returns the key's name.
    pub const fn name(self) -> &'static str {
        self.0
    }
}

/// Changes to meta records: a value to store, or `None` to remove the record.
pub type MetaChanges = Vec<(MetaKey, Option<Vec<u8>>)>;

/// Completion callback, invoked once a log operation is durable or has failed. It runs on the writer thread, so it must
/// not block or panic.
pub type LogDurableCallback = Box<dyn FnOnce(Result<(), LogFailure>) + Send>;

/// Why a log operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogFailure {
    /// A commit failed. Whether its data reached the disk is unknown until the log is reopened, so the commit is never
    /// retried.
    #[error(
        "{LOG_DIRECTORY}: {0}. The node must stop; it will recover the log from disk when it restarts"
    )]
    Failed(
        /// Description of the failure.
        Arc<str>,
    ),
    /// The appended entries would leave a gap or overwrite existing entries. Nothing was stored.
    #[error(
        "{LOG_DIRECTORY}: an entry with index {found} cannot be appended; the next index is {expected}. Truncate or purge first"
    )]
    NotContiguous {
        /// The only index that can be appended now.
        expected: u64,
        /// The index that the caller tried to append.
        found: u64,
    },
    /// The file was closed by [`LogFile::close`].
    #[error("{LOG_DIRECTORY}: the log is closed; open it again")]
    Closed,
}

impl From<LogFailure> for io::Error {
    fn from(failure: LogFailure) -> io::Error {
        io::Error::other(failure)
    }
}

/// A handle to the Raft log store. Clones share the same log.
///
/// All changes go through one queue and become durable in submission order; queued changes are committed together as
/// one frame with one sync. Changes are visible to reads immediately unless the method says otherwise. The newest
/// entries are cached in memory; older ones are read from disk.
///
/// After a failed commit, all pending and later operations fail with [`LogFailure::Failed`], and the fatal hook is raised.
#[derive(Clone, Debug)]
pub struct LogFile {
    shared: Arc<SharedLogState>,
    archive: Arc<DiskEntryReader>,
    reader: mpsc::UnboundedSender<EntryReadRequest>,
    _last_handle: Arc<LogCloseGuard>,
}

impl LogFile {
    /// Opens or creates the log, verifies every frame and that the indexes are contiguous, and starts the writer.
    ///
    /// # Errors
    /// See [`OpenError`]. A torn write at the end of the log is truncated; any other corruption is an error.
    pub fn open(
        disk: Arc<dyn Disk>,
        spawner: &dyn Spawner,
        fatal: FatalHook,
        options: LogOptions,
    ) -> Result<Self, OpenError> {
        let (segments, loaded) = LogSegments::open(disk.clone(), options)?;
        let shared = Arc::new(SharedLogState::new(loaded, options.in_memory));
        let archive = Arc::new(DiskEntryReader::new(disk.clone(), fatal.clone()));
        let writer = writer::run(shared.clone(), segments, disk, fatal);
        spawner
            .spawn("log-writer", ThreadPriority::Normal, Box::pin(writer))
            .map_err(OpenError::directory(LOG_DIRECTORY, "start its writer"))?;
        let (reader, asked) = mpsc::unbounded_channel();
        spawner
            .spawn(
                "log-reader",
                ThreadPriority::Normal,
                Box::pin(disk_reader::serve_reads(archive.clone(), asked)),
            )
            .map_err(OpenError::directory(LOG_DIRECTORY, "start its reader"))?;
        let last_handle = Arc::new(LogCloseGuard { shared: shared.clone() });
        Ok(Self { shared, archive, reader, _last_handle: last_handle })
    }

    /// Appends entries with consecutive indexes. They are readable immediately; `done` is called after the sync, in
    /// submission order.
    ///
    /// The first entry of a log that has never been purged may have any index.
    ///
    /// # Errors
    /// [`LogFailure::NotContiguous`], or the log has failed or is closed. In these cases nothing is stored and `done`
    /// is dropped without being called.
    pub fn append(
        &self,
        entries: Vec<(u64, Arc<[u8]>)>,
        done: LogDurableCallback,
    ) -> Result<(), LogFailure> {
        self.shared.append(entries, done)
    }

    /// [`LogFile::append`], waiting for the sync.
    ///
    /// # Errors
    /// As [`LogFile::append`], or the commit failed.
    pub async fn append_synced(&self, entries: Vec<(u64, Arc<[u8]>)>) -> Result<(), LogFailure> {
        let (done, waiting) = waiter();
        self.append(entries, done)?;
        outcome(waiting).await
    }

    /// Changes meta records; durable, and visible to [`LogFile::meta`], on return.
    ///
    /// # Errors
    /// The log has failed or is closed.
    pub async fn write_meta(&self, changes: MetaChanges) -> Result<(), LogFailure> {
        self.run(|done| LogOperation::Meta { changes: named(changes), done: Some(done) }).await
    }

    /// Sets a metadata record lazily: it is visible immediately, but becomes durable only with the next commit or on
    /// [`LogFile::close`], and never before earlier operations. Use either this method or `write_meta` for a key, never
    /// both.
    ///
    /// # Errors
    /// The log has failed or is closed.
    pub fn note_meta(&self, key: MetaKey, value: Vec<u8>) -> Result<(), LogFailure> {
        self.shared.note(key, value)
    }

    /// Drops all entries after `last`, or all if `None`: from memory at once, from disk on return.
    ///
    /// # Errors
    /// The log has failed or is closed.
    pub async fn truncate_after(&self, last: Option<u64>) -> Result<(), LogFailure> {
        self.run(|done| LogOperation::Truncate { last, kept: None, epoch: 0, done }).await
    }

    /// Removes all entries up to and including `last`, and atomically applies the metadata `changes`. If `last` is
    /// beyond the end of the log, the log becomes empty and continues after `last`. The entries leave memory
    /// immediately. The future, which need not be awaited, resolves when the purge is durable; the bytes stay on disk
    /// until their segment is deleted.
    ///
    /// # Errors
    /// The log has failed or is closed.
    pub fn purge_to(
        &self,
        last: u64,
        changes: MetaChanges,
    ) -> impl Future<Output = Result<(), LogFailure>> + use<> {
        let (done, waiting) = waiter();
        let queued =
            self.shared.enqueue(LogOperation::Purge { last, changes: named(changes), done });
        async move {
            queued?;
            outcome(waiting).await
        }
    }

    /// Starts a new segment. All entries that are durable now stay in closed ones, which a purge can delete.
    ///
    /// # Errors
    /// The log has failed or is closed.
    pub async fn rotate(&self) -> Result<(), LogFailure> {
        self.run(|done| LogOperation::Rotate { done }).await
    }

    /// For a mutant (injected bug): purges entries from disk but not from memory, so that only a restart loses them.
    ///
    /// # Errors
    /// The log has failed or is closed.
    #[cfg(debug_assertions)]
    pub fn purge_disk_to(&self, last: u64, changes: MetaChanges) -> Result<(), LogFailure> {
        let (changes, done) = (named(changes), Box::new(drop));
        self.shared.enqueue_for_disk(LogOperation::Purge { last, changes, done })
    }

    /// Makes all queued operations durable, closes the file and stops the writer. Later writes fail with
    /// [`LogFailure::Closed`]; reads keep working.
    ///
    /// # Errors
    /// The log has failed, in which case it is closed as well.
    pub async fn close(&self) -> Result<(), LogFailure> {
        self.run(|done| LogOperation::Close { done: Some(done) }).await
    }

    /// The entry with this index.
    pub fn entry(&self, index: u64) -> Option<Arc<[u8]>> {
        self.entries(index..=index, usize::MAX).pop().map(|(_, bytes)| bytes)
    }

    /// Non-blocking version of [`LogFile::entries`]: entries that are not in memory are read from disk by the reader
    /// thread.
    pub async fn read(
        &self,
        range: impl RangeBounds<u64>,
        max_bytes: usize,
    ) -> Vec<(u64, Arc<[u8]>)> {
        let entries = self.shared.lock().entries.range(range, max_bytes);
        if entries.iter().all(|(_, entry)| entry.is_in_memory()) {
            return self.archive.read(entries);
        }
        let (done, waiting) = oneshot::channel();
        // The reader task outlives every handle, so the send can only fail while the process exits.
        let _ = self.reader.send((entries, done));
        waiting.await.unwrap_or_default()
    }

    /// Returns the entries in `range`, in order, up to `max_bytes` in total; the first entry is returned regardless of
    /// its size. Blocks to read uncached entries from disk.
    pub fn entries(&self, range: impl RangeBounds<u64>, max_bytes: usize) -> Vec<(u64, Arc<[u8]>)> {
        let entries = self.shared.lock().entries.range(range, max_bytes);
        self.archive.read(entries)
    }

    /// Returns the index of the last entry that is older than the newest `segments` segments, if any.
    pub fn beyond(&self, segments: u64) -> Option<u64> {
        self.shared.lock().entries.beyond(segments)
    }

    /// Index of the first retained entry.
    pub fn first_index(&self) -> Option<u64> {
        self.shared.lock().entries.indexes().next()
    }

    /// Index of the last retained entry.
    pub fn last_index(&self) -> Option<u64> {
        self.shared.lock().entries.indexes().next_back()
    }

    /// Index up to which the log was purged, if it ever was.
    pub fn purged_index(&self) -> Option<u64> {
        self.shared.lock().purged
    }

    /// The meta record under `key`.
    pub fn meta(&self, key: MetaKey) -> Option<Vec<u8>> {
        self.shared.lock().meta.get(key.name()).cloned()
    }

    /// Highest index up to which every entry is on disk, purged ones included.
    pub fn synced_index(&self) -> Option<u64> {
        self.shared.lock().synced
    }

    /// Returns the longest commit duration since the previous call, or `None` if there was no commit.
    pub fn slowest_commit(&self) -> Option<Duration> {
        self.shared.slowest_commit.take()
    }

    /// Returns how long the current commit has been running, or `None` if no commit is in progress.
    pub fn current_commit_duration(&self) -> Option<Duration> {
        self.shared.slowest_commit.running()
    }

    async fn run(
        &self,
        operation: impl FnOnce(LogDurableCallback) -> LogOperation,
    ) -> Result<(), LogFailure> {
        let (done, waiting) = waiter();
        self.shared.enqueue(operation(done))?;
        outcome(waiting).await
    }
}

/// Guard that closes the log when the last handle is dropped, so that the writer stops.
#[derive(Debug)]
struct LogCloseGuard {
    shared: Arc<SharedLogState>,
}

impl Drop for LogCloseGuard {
    fn drop(&mut self) {
        // An error means that the log is already closed or has failed, so the writer has stopped.
        let _ = self.shared.enqueue(LogOperation::Close { done: None });
    }
}

fn named(changes: MetaChanges) -> Vec<(String, Option<Vec<u8>>)> {
    changes.into_iter().map(|(key, value)| (key.name().to_owned(), value)).collect()
}

fn waiter() -> (LogDurableCallback, oneshot::Receiver<Result<(), LogFailure>>) {
    let (sender, receiver) = oneshot::channel();
    // The receiver may have been dropped; the operation takes effect regardless.
    (Box::new(move |result| drop(sender.send(result))), receiver)
}

async fn outcome(waiting: oneshot::Receiver<Result<(), LogFailure>>) -> Result<(), LogFailure> {
    waiting.await.unwrap_or_else(|_| Err(LogFailure::Failed("the log writer has exited".into())))
}
