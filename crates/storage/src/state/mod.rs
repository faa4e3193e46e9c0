//! The state file (`state.redb`): the state machine's tables and the applied-state metadata (such as the applied log
//! id), updated together in one transaction per batch of entries.
//!
//! A commit is immediately visible in memory, and becomes durable with the next [`StateFile::sync`], which writes the
//! changes of many entries once, in key order. After a crash the file holds the state and metadata of the last sync.

mod apply;
mod dropped;
mod export;
mod install_snapshot;
mod lock;
mod on_disk;
mod overlay;
mod read;
mod rewrite;
mod sorted_runs;
mod write;

use crate::disk::Disk;
use crate::error::OpenError;
use crate::fatal::FatalHook;
use crate::limits::{STATE_CACHE_BYTES, UNSYNCED_BYTES};
use crate::redb_open::{self, DatabaseOptions};
use crate::tables;
use conclave_core::ports::platform::Clock;
use dropped::DroppedSegments;
use lock::{StateLock, StateLockGuard};
use on_disk::OnDiskState;
use overlay::{BatchChanges, LiveKeyLowerBounds, UnsyncedOverlay};
use parking_lot::{Mutex, RwLock};
use read::StateVersion;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redb::Database;

pub use apply::ApplyTxn;
pub use export::SnapshotStream;
pub use install_snapshot::StagedStateFile;
pub use read::ReadTxn;
pub use rewrite::{ReplacedStateFile, StateRewrite};

/// Name of the state file.
pub const STATE_FILE: &str = "state.redb";

/// Options for the state file. Writes are paced, because a sync writes a lot and no request waits for it.
/// A handle to the state file; clones share it.
#[derive(Clone)]
pub struct StateFile {
    shared: Arc<SharedStateFile>,
}

struct SharedStateFile {
    options: DatabaseOptions,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    fatal: FatalHook,
    /// Lock for changing the in-memory state.
    turns: StateLock,
    /// Lock for writing to the file. Acquire it before `turns`.
    writing: StateLock,
    /// Lock for building a new state file from a snapshot.
    building: StateLock,
    /// The copy that an erasure pass is making. Lock it after `writing` and before `turns`.
    copy: Mutex<Option<rewrite::StateCopy>>,
    /// Earlier state files that the next erasure pass overwrites.
    replaced: Mutex<Vec<ReplacedStateFile>>,
    /// Set after a write has failed; no further commits are allowed.
    stopped: AtomicBool,
    current: RwLock<CurrentStateVersion>,
}

/// The open database and the latest committed version of the state.
#[derive(Clone)]
struct CurrentStateVersion {
    /// Replaced when a snapshot is installed; readers of the old file keep it alive.
    database: Arc<Database>,
    version: Arc<StateVersion>,
}

impl StateFile {
    /// Opens or creates the state file, and removes leftovers of an interrupted snapshot installation. `clock` measures
    /// the age of read transactions.
    ///
    /// # Errors
    /// See [`OpenError`]; nothing is repaired silently.
    pub fn open(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        fatal: FatalHook,
    ) -> Result<Self, OpenError> {
        Self::open_with_cache(disk, clock, fatal, STATE_CACHE_BYTES)
    }

    /// Like [`Self::open`], with a page cache of this size.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open_with_cache(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        fatal: FatalHook,
        cache_bytes: usize,
    ) -> Result<Self, OpenError> {
        let options = DatabaseOptions { cache_bytes, unsynced_bytes: UNSYNCED_BYTES };
        let create = tables::create_all;
        redb_open::discard_unfinished(&*disk, rewrite::REWRITTEN)?;
        let database = redb_open::open_or_create(&disk, STATE_FILE, options, create)?;
        tables::create_missing(&database).map_err(OpenError::database(STATE_FILE))?;
        let current = RwLock::new(CurrentStateVersion::of(Arc::new(database), &fatal));
        let (turns, writing, building) = <(StateLock, StateLock, StateLock)>::default();
        let (stopped, copy) = (AtomicBool::new(false), Mutex::default());
        let shared = SharedStateFile {
            options,
            disk,
            clock,
            fatal,
            turns,
            writing,
            building,
            copy,
            replaced: Mutex::default(),
            stopped,
            current,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Begins the write transaction for a batch of entries. Blocks while another write transaction or a snapshot
    /// installation is in progress, so calling it while holding an [`ApplyTxn`] deadlocks.
    pub fn begin(&self) -> ApplyTxn {
        let turn = self.turn();
        ApplyTxn::new(self.clone(), turn)
    }

    /// Returns an immutable view of the latest committed state. Never waits for writers.
    pub fn read(&self) -> ReadTxn {
        ReadTxn::new(self.current().version, self.shared.clock.clone())
    }

    /// Returns the number of changed records held in memory until the next sync.
    pub fn unsynced_records(&self) -> usize {
        self.current().version.overlay.records()
    }

    /// Makes all commits so far durable, blocking until they are. First waits for any running sync and any open
    /// [`ApplyTxn`].
    ///
    /// The caller must only sync state whose Raft log entries are already durable. Commits after the last sync are lost
    /// when the file is closed.
    pub fn sync(&self) {
        if let Some(sync) = self.begin_sync() {
            drop(sync.finish());
        }
    }

    /// Returns whether every commit is covered by a running or completed sync.
    pub fn is_synced(&self) -> bool {
        self.current().version.overlay.is_synced()
    }

    /// Starts a sync by freezing all commits so far, or returns `None` if they are already durable. Blocks while
    /// another sync is running or an [`ApplyTxn`] is open.
    pub fn begin_sync(&self) -> Option<PendingSync> {
        self.freeze(self.shared.writing.take())
    }

    /// Like [`StateFile::begin_sync`], but does not wait while the file is being written or replaced.
    pub fn try_begin_sync(&self) -> SyncStart {
        let Some(writing) = self.shared.writing.try_take() else { return SyncStart::Busy };
        self.freeze(writing).map_or(SyncStart::Durable, SyncStart::Begun)
    }

    fn freeze(&self, writing: StateLockGuard) -> Option<PendingSync> {
        let _turn = self.turn();
        let CurrentStateVersion { database, version } = self.current();
        if version.overlay.is_synced() {
            return None;
        }
        let StateVersion { base, overlay, .. } = &*version;
        let (base, frozen, overlay) = (base.clone(), Arc::new(overlay.clone()), overlay.next());
        let version = StateVersion { base, frozen: Some(frozen.clone()), overlay };
        self.set_current(CurrentStateVersion {
            database: database.clone(),
            version: Arc::new(version),
        });
        let (state, is_finished) = (self.clone(), false);
        Some(PendingSync { state, database, frozen, is_finished, _writing: writing })
    }

    /// Publishes a new version: `changes` applied on top of `newest`, which must be the latest committed state.
    fn replace(
        &self,
        newest: &ReadTxn,
        changes: &BatchChanges,
        dropped: DroppedSegments,
        applied: &[(&str, Vec<u8>)],
        fronts: LiveKeyLowerBounds,
    ) {
        let StateVersion { base, frozen, overlay } = &*newest.version;
        let mut overlay = overlay.clone();
        overlay.commit(changes, dropped, applied, fronts);
        let version = StateVersion { base: base.clone(), frozen: frozen.clone(), overlay };
        let version = Arc::new(version);
        self.shared.current.write().version = version;
    }

    /// Acquires the lock for changing the state. Stops the node if an earlier write has failed.
    fn turn(&self) -> StateLockGuard {
        let turn = self.shared.turns.take();
        if self.shared.stopped.load(Ordering::Acquire) {
            self.shared.fatal.stop(&format!("{STATE_FILE}: an earlier write failed"));
        }
        turn
    }

    fn current(&self) -> CurrentStateVersion {
        self.shared.current.read().clone()
    }

    fn set_current(&self, current: CurrentStateVersion) {
        *self.shared.current.write() = current;
    }
}

impl CurrentStateVersion {
    /// Opens the state stored in `database`, with no unsynced changes on top.
    fn of(database: Arc<Database>, fatal: &FatalHook) -> Self {
        let base = OnDiskState::new(database.clone(), fatal.clone());
        let overlay = UnsyncedOverlay::new(base.applied());
        let version = StateVersion { base: Arc::new(base), frozen: None, overlay };
        Self { database, version: Arc::new(version) }
    }
}

/// The result of [`StateFile::try_begin_sync`].
pub enum SyncStart {
    /// The sync has started.
    Begun(PendingSync),
    /// All commits are durable already.
    Durable,
    /// The file is being written or replaced; try again later.
    Busy,
}

/// A sync that has been started but not yet written; later commits are not part of it. It must be finished: if it is
/// dropped instead, the next attempt to change the state stops the node.
pub struct PendingSync {
    state: StateFile,
    database: Arc<Database>,
    frozen: Arc<UnsyncedOverlay>,
    is_finished: bool,
    _writing: StateLockGuard,
}

impl PendingSync {
    /// Writes and syncs the frozen changes, blocking until they are durable. Reads and commits continue meanwhile.
    pub fn finish(mut self) -> SyncedChanges {
        let shared = &self.state.shared;
        write::write(&self.database, &self.frozen)
            .unwrap_or_else(|error| shared.stop("the sync failed", &error));
        let base = Arc::new(OnDiskState::new(self.database.clone(), shared.fatal.clone()));
        // Held until the new base is published, so that a copy cannot start from the old one and miss this sync.
        let mut copy = shared.copy.lock();
        if let Some(copy) = copy.as_mut() {
            copy.follow(&self.database, &self.frozen, &base);
        }
        let _turn = self.state.turn();
        let overlay = self.state.current().version.overlay.clone();
        let version = StateVersion { base, frozen: None, overlay };
        let database = self.database.clone();
        self.state.set_current(CurrentStateVersion { database, version: Arc::new(version) });
        self.is_finished = true;
        SyncedChanges { _frozen: self.frozen.clone() }
    }
}

impl Drop for PendingSync {
    fn drop(&mut self) {
        if !self.is_finished {
            self.state.shared.stopped.store(true, Ordering::Release);
        }
    }
}

/// Holds the in-memory copy of the changes that were just synced. Dropping the last reference wipes and frees them,
/// which can take milliseconds, so drop this value on a thread that is not latency-sensitive.
#[must_use = "freeing it takes a while"]
pub struct SyncedChanges {
    _frozen: Arc<UnsyncedOverlay>,
}

impl SharedStateFile {
    fn stop(&self, what: &str, error: &redb::Error) -> ! {
        self.stopped.store(true, Ordering::Release);
        stop(&self.fatal, what, error)
    }
}

fn stop(fatal: &FatalHook, what: &str, error: &redb::Error) -> ! {
    fatal.stop(&format!("{STATE_FILE}: {what}: {error}"))
}
