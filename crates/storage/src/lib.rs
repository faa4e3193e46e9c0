//! Durable storage: the Raft log, the state file, snapshots, and their data directory. No other crate syncs.
//!
//! Reading order: [`disk`] (assumptions about the disk), [`LogFile`] (one ordered queue, group commit), [`StateFile`]
//! (state machine transactions, synced periodically), [`snapshot::SnapshotTempDir`], [`AuditJournals`] (the data-plane audit
//! log, written before responses are sent). This crate knows nothing about Raft (terms, votes and membership are opaque
//! bytes), the meaning of records, or ciphers.
//!
//! When a write cannot be made durable or a record is corrupt, the [`FatalHook`] is raised and the node stops:
//! `Records` cannot return errors, and a "failed" commit may still be on disk.
//!
//! Tests: `.ci/test storage`.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod audit;
pub mod disk;
pub mod erasure;
pub mod limits;
pub mod log;
mod record_checksum;
mod redb_open;
mod redb_read_only;
pub mod snapshot;
pub mod state;

mod error;
mod fatal;
mod tables;

pub use audit::control_plane::{AuditGap, ControlAuditFiles};
pub use audit::journal::{AUDIT_DIRECTORY, AuditJournals, JournalConfig, WorkerAuditJournal};
pub use audit::{AuditLogFiles, AuditScrubState};
pub use disk::append_only_file::AppendOnlyFile;
pub use disk::file_system::{FsDisk, LOST_AND_FOUND, syncs};
pub use disk::lock::{DirectoryLock, LOCK_FILE};
pub use disk::read_only::ReadOnlyDisk;
pub use disk::small_file::{
    append_durably, read_small_file, sync_repeatedly, write_small_file_atomically,
};
pub use disk::unnamed::UnnamedDisk;
pub use disk::{Disk, OpenMode, Spawner, ThreadPriority, ThreadSpawner};
pub use error::{DataLossKind, LOST_NODE, OpenError};
pub use fatal::{FatalHook, FatalPanicPayload};
pub use log::{LOG_DIRECTORY, LogFailure, LogFile, LogOptions, MetaKey};
pub use redb_read_only::{ReadOnlyDatabase, TableKeyType};
pub use snapshot::{
    SNAPSHOT_DIRECTORY, SnapshotError, SnapshotFile, SnapshotItem, SnapshotReader, SnapshotTempDir,
    SnapshotWriter,
};
pub use state::{
    ApplyTxn, PendingSync, ReadTxn, ReplacedStateFile, STATE_FILE, SnapshotStream, StagedStateFile,
    StateFile, StateRewrite, SyncStart, SyncedChanges,
};
