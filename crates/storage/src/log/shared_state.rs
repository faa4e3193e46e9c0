//! State shared by the log handles and the writer: the in-memory view of the log and the operation queue.

use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
// Tokio's `Instant` follows simulated time in tests, and does not need a runtime on the writer thread.
use tokio::time::Instant;

use super::retained_entries::{EntryLocation, RetainedEntries, after};
use super::{LogDurableCallback, LogFailure, MetaKey};
use crate::limits::{LOG_BATCH_BYTES, LOG_BATCH_OPERATIONS};

/// Entries in ascending order of their index.
pub(super) type Entries = Vec<(u64, Arc<[u8]>)>;

/// Changes to meta records by name.
pub(super) type NamedMetaChanges = Vec<(String, Option<Vec<u8>>)>;

/// An operation in the queue.
pub(super) enum LogOperation {
    /// Entries to store.
    Append { entries: Entries, epoch: u64, done: LogDurableCallback },
    /// Change metadata records. Without `done` the change is lazy: it does not trigger a commit.
    Meta { changes: NamedMetaChanges, done: Option<LogDurableCallback> },
    /// Drop the entries after `last`; `kept` is the last index that is left (filled when queued).
    Truncate { last: Option<u64>, kept: Option<u64>, epoch: u64, done: LogDurableCallback },
    /// Drop the entries up to `last`.
    Purge { last: u64, changes: NamedMetaChanges, done: LogDurableCallback },
    /// Close the active segment before this commit.
    Rotate { done: LogDurableCallback },
    /// Commit all earlier operations and stop the writer.
    Close { done: Option<LogDurableCallback> },
}

impl LogOperation {
    fn is_note(&self) -> bool {
        matches!(self, Self::Meta { done: None, .. })
    }

    /// Returns whether the operation writes nothing and only waits for earlier operations to be durable.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Append { entries, .. } => entries.is_empty(),
            Self::Meta { changes, .. } => changes.is_empty(),
            Self::Truncate { .. }
            | Self::Purge { .. }
            | Self::Rotate { .. }
            | Self::Close { .. } => false,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(|(_, bytes)| bytes.len()).sum(),
            _ => 0,
        }
    }

    /// For a mutant: reports success before the sync and disarms the callback. `Close` is not acknowledged early.
    #[cfg(debug_assertions)]
    pub(super) fn acknowledge(&mut self) {
        let (Self::Append { done, .. }
        | Self::Truncate { done, .. }
        | Self::Purge { done, .. }
        | Self::Rotate { done }
        | Self::Meta { done: Some(done), .. }) = self
        else {
            return;
        };
        std::mem::replace(done, Box::new(|_| {}))(Ok(()));
    }

    /// The callback, if there is one.
    pub(super) fn into_done(self) -> Option<LogDurableCallback> {
        match self {
            Self::Append { done, .. }
            | Self::Truncate { done, .. }
            | Self::Purge { done, .. }
            | Self::Rotate { done } => Some(done),
            Self::Meta { done, .. } | Self::Close { done } => done,
        }
    }
}

/// The log contents recovered by replaying the segments at startup.
#[derive(Debug, Default)]
pub(super) struct RecoveredLog {
    pub(super) entries: RetainedEntries,
    pub(super) purged: Option<u64>,
    pub(super) meta: BTreeMap<String, Vec<u8>>,
}

/// The in-memory view of the log and its operation queue, protected by one mutex.
pub(super) struct LogMemoryState {
    pub(super) entries: RetainedEntries,
    /// Number of the newest entries to cache in memory.
    in_memory: usize,
    pub(super) purged: Option<u64>,
    pub(super) meta: BTreeMap<String, Vec<u8>>,
    /// Highest index up to which everything is on disk.
    pub(super) synced: Option<u64>,
    /// Number of truncations so far. Committing an append from an earlier epoch must not advance `synced`, because its
    /// indexes may hold different entries by then.
    epoch: u64,
    queue: VecDeque<LogOperation>,
    /// Number of queued operations that require a commit (all but lazy metadata changes).
    urgent: usize,
    /// Set once the log is closed or has failed: the error returned for new operations.
    refusing: Option<LogFailure>,
}

/// State shared by the log handles and the writer, with the notification that wakes the writer.
pub(super) struct SharedLogState {
    state: Mutex<LogMemoryState>,
    pub(super) wake: Notify,
    pub(super) slowest_commit: LogSyncLatencyTracker,
}

/// Tracks the longest commit since the last query. A commit in progress counts too, because on a hung disk no commit
/// ever completes.
#[derive(Default)]
pub(super) struct LogSyncLatencyTracker(Mutex<LogSyncTimings>);

#[derive(Clone, Copy, Default)]
struct LogSyncTimings {
    begun: Option<Instant>,
    longest: Option<Duration>,
}

impl LogSyncTimings {
    fn running(self) -> Option<Duration> {
        self.begun.map(|begun| begun.elapsed())
    }
}

impl LogSyncLatencyTracker {
    pub(super) fn begins(&self) {
        self.lock().begun = Some(Instant::now());
    }

    pub(super) fn has_ended(&self) {
        let mut commits = self.lock();
        let took = commits.begun.take().map(|begun| begun.elapsed());
        commits.longest = commits.longest.max(took);
    }

    pub(super) fn take(&self) -> Option<Duration> {
        let mut commits = self.lock();
        let running = commits.running();
        commits.longest.take().max(running)
    }

    /// Returns how long the current commit has been running, if one is in progress.
    pub(super) fn running(&self) -> Option<Duration> {
        self.lock().running()
    }

    fn lock(&self) -> MutexGuard<'_, LogSyncTimings> {
        self.0.lock()
    }
}

impl std::fmt::Debug for SharedLogState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Shared")
    }
}

impl SharedLogState {
    pub(super) fn new(loaded: RecoveredLog, in_memory: usize) -> Self {
        let synced = loaded.entries.indexes().next_back().or(loaded.purged);
        let state = LogMemoryState {
            entries: loaded.entries,
            in_memory,
            purged: loaded.purged,
            meta: loaded.meta,
            synced,
            epoch: 0,
            queue: VecDeque::new(),
            urgent: 0,
            refusing: None,
        };
        Self {
            state: Mutex::new(state),
            wake: Notify::new(),
            slowest_commit: LogSyncLatencyTracker::default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, LogMemoryState> {
        self.state.lock()
    }

    /// Puts entries into memory and into the queue, in one step.
    pub(super) fn append(
        &self,
        entries: Entries,
        done: LogDurableCallback,
    ) -> Result<(), LogFailure> {
        let mut state = self.lock();
        state.accepting()?;
        state.contiguous(&entries)?;
        for (index, bytes) in &entries {
            state.entries.insert(*index, bytes.clone(), None);
        }
        let epoch = state.epoch;
        state.push(LogOperation::Append { entries, epoch, done });
        drop(state);
        self.wake.notify_one();
        Ok(())
    }

    /// Queues an operation. Entries that it truncates or purges are removed from memory immediately.
    pub(super) fn enqueue(&self, operation: LogOperation) -> Result<(), LogFailure> {
        let mut state = self.lock();
        state.accepting()?;
        let operation = state.prepare(operation);
        state.push(operation);
        drop(state);
        self.wake.notify_one();
        Ok(())
    }

    /// For a mutant: queues an operation without applying it to the in-memory view.
    #[cfg(debug_assertions)]
    pub(super) fn enqueue_for_disk(&self, operation: LogOperation) -> Result<(), LogFailure> {
        let mut state = self.lock();
        state.accepting()?;
        state.push(operation);
        drop(state);
        self.wake.notify_one();
        Ok(())
    }

    /// Sets a metadata record lazily, without waking the writer.
    pub(super) fn note(&self, key: MetaKey, value: Vec<u8>) -> Result<(), LogFailure> {
        let mut state = self.lock();
        state.accepting()?;
        state.meta.insert(key.name().to_owned(), value.clone());
        if let Some(LogOperation::Meta { changes, done: None }) = state.queue.back_mut() {
            // Merge consecutive lazy changes, so that the queue stays bounded while nothing is committed.
            changes.retain(|(name, _)| name != key.name());
            changes.push((key.name().to_owned(), Some(value)));
        } else {
            let changes = vec![(key.name().to_owned(), Some(value))];
            state.push(LogOperation::Meta { changes, done: None });
        }
        Ok(())
    }

    /// Returns whether any queued operation requires a commit.
    pub(super) fn has_work(&self) -> bool {
        self.lock().urgent > 0
    }

    /// Dequeues the operations for the next commit, in order. Returns none if no operation requires a commit.
    pub(super) fn take_batch(&self) -> Vec<LogOperation> {
        let mut state = self.lock();
        let mut batch = Vec::new();
        let mut bytes = 0;
        while state.urgent > 0 && batch.len() < LOG_BATCH_OPERATIONS {
            let Some(next) = state.queue.front() else { break };
            bytes += next.bytes();
            if bytes > LOG_BATCH_BYTES && !batch.is_empty() {
                break;
            }
            let next = state.queue.pop_front().expect("the front was just seen");
            state.urgent -= usize::from(!next.is_note());
            batch.push(next);
        }
        batch
    }

    /// Marks a committed batch as durable, records its entries' disk locations, and evicts old entries.
    pub(super) fn committed(&self, batch: &[LogOperation], mut places: &[EntryLocation]) {
        let mut state = self.lock();
        for operation in batch {
            state.committed(operation);
            if let LogOperation::Append { entries, .. } = operation {
                let (of_these, rest) = places.split_at(entries.len().min(places.len()));
                state.entries.found(entries, of_these);
                places = rest;
            }
        }
        let in_memory = state.in_memory;
        state.entries.evict_old_entries(in_memory);
    }

    /// Makes all future operations fail with `failure`, and returns the operations that were still queued.
    pub(super) fn refuse(&self, failure: LogFailure) -> VecDeque<LogOperation> {
        let mut state = self.lock();
        state.refusing = Some(failure);
        state.urgent = 0;
        std::mem::take(&mut state.queue)
    }

    /// Called when the writer exits. Drops queued operations so that no caller hangs, even after a runtime shutdown.
    pub(super) fn ended(&self) {
        let known = self.lock().refusing.clone();
        let ended = || LogFailure::Failed("the log writer has exited".into());
        drop(self.refuse(known.unwrap_or_else(ended)));
    }
}

impl LogMemoryState {
    fn accepting(&self) -> Result<(), LogFailure> {
        self.refusing.clone().map_or(Ok(()), Err)
    }

    fn push(&mut self, operation: LogOperation) {
        self.urgent += usize::from(!operation.is_note());
        self.queue.push_back(operation);
    }

    fn contiguous(&self, entries: &Entries) -> Result<(), LogFailure> {
        let mut last = self.last();
        for (found, _) in entries {
            let expected = last.map_or(*found, |last| after(Some(last)));
            if *found != expected {
                return Err(LogFailure::NotContiguous { expected, found: *found });
            }
            last = Some(*found);
        }
        Ok(())
    }

    /// Returns the index that the next append must follow, or `None` if the log is empty and was never purged.
    fn last(&self) -> Option<u64> {
        self.entries.indexes().next_back().or(self.purged)
    }

    /// Applies an operation to the in-memory view before it is queued for the disk.
    fn prepare(&mut self, operation: LogOperation) -> LogOperation {
        match operation {
            LogOperation::Truncate { last, done, .. } => {
                self.entries.truncate(after(last));
                let kept = self.last();
                self.synced = self.synced.min(kept);
                self.epoch += 1;
                LogOperation::Truncate { last, kept, epoch: self.epoch, done }
            }
            LogOperation::Purge { last, changes, done } => {
                self.entries.purge(last);
                self.purged = self.purged.max(Some(last));
                self.remember(&changes);
                LogOperation::Purge { last, changes, done }
            }
            LogOperation::Close { done } => {
                self.refusing = Some(LogFailure::Closed);
                LogOperation::Close { done }
            }
            other => other,
        }
    }

    fn committed(&mut self, operation: &LogOperation) {
        match operation {
            LogOperation::Append { entries, epoch, .. } if *epoch == self.epoch => {
                self.synced = self.synced.max(entries.last().map(|(index, _)| *index));
            }
            // The entries that survive the truncation were queued before it, so they are durable too.
            LogOperation::Truncate { kept, epoch, .. } if *epoch == self.epoch => {
                self.synced = self.synced.max(*kept);
            }
            LogOperation::Meta { changes, done: Some(_) } => self.remember(changes),
            LogOperation::Purge { last, .. } => self.synced = self.synced.max(Some(*last)),
            _ => {}
        }
    }

    fn remember(&mut self, changes: &NamedMetaChanges) {
        for (name, value) in changes {
            match value {
                Some(value) => self.meta.insert(name.clone(), value.clone()),
                None => self.meta.remove(name),
            };
        }
    }
}
