//! Durable storage: the Raft log, the state file, snapshots, and their data directory. No other crate syncs.
//!
//! Reading order: [`seams`] (assumptions about the disk), [`LogFile`] (one ordered queue, group commit), [`StateFile`]
//! (state machine transactions, synced periodically), [`snapshot::SnapshotStore`], [`AuditJournals`] (the data-plane audit
//! log, written before responses are sent). This crate knows nothing about Raft (terms, votes and membership are opaque
//! bytes), the meaning of records, or ciphers.
//!
//! When a write cannot be made durable or a record is corrupt, the [`FatalHook`] is raised and the node stops:
//! `Records` cannot return errors, and a "failed" commit may still be on disk.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod changes;
pub mod journal;
pub mod limits;
pub mod log;
pub mod seams;
pub mod snapshot;
pub mod state;

mod audit_files;
mod check;
mod database;
mod error;
mod fatal;
mod fs_disk;
mod growing_file;
mod lock;
mod paced;
mod read_only;
mod small_file;

pub use audit_files::{AuditLogFiles, AuditScrubState};
pub use changes::{AuditGap, ControlAuditFiles};
pub use error::{DataLossKind, LOST_NODE, OpenError};
pub use fatal::{FatalHook, StorageStopped};
pub use fs_disk::{FsDisk, syncs};
pub use growing_file::AppendOnlyFile;
pub use journal::{AUDIT_DIRECTORY, AuditJournals, JournalConfig, JournalFile};
pub use lock::{DirectoryLock, LOCK_FILE};
pub use log::{LOG_DIRECTORY, LogFailure, LogFile, LogOptions, MetaKey};
pub use read_only::{ReadOnlyDatabase, TableKeyType};
pub use seams::{Disk, OpenMode, Spawner, ThreadPriority, ThreadSpawner};
pub use small_file::{
    append_durably, read_small_file, sync_repeatedly, write_small_file_atomically,
};
pub use snapshot::{
    SNAPSHOT_DIRECTORY, SnapshotError, SnapshotFile, SnapshotItem, SnapshotReader, SnapshotStore,
    SnapshotStream, SnapshotWriter,
};
pub use state::{
    ApplyTxn, PendingSync, ReadTxn, STATE_FILE, StagedStateFile, StateFile, SyncedChanges,
};
