//! The steps of an erasure pass that change a member's own files. `service` orders them, and `raft` performs them.

use super::BoxFuture;
use crate::audit::removal::RemovedRecords;
use minicbor::{Decode, Encode};
use std::io;
use std::sync::Arc;

/// The names of the files that a step has replaced or removed.
pub type ErasedFiles<'a> = BoxFuture<'a, io::Result<Vec<String>>>;

/// Erases from a member's files what its state no longer holds. Each step can be repeated after a failure or a crash.
pub trait FileEraser: Send + Sync {
    /// Replaces the audit records of dropped histories with placeholders, after `hooks` has documented them.
    fn drop_history<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a>;

    /// Replaces the state file with a copy that has only the live records, and overwrites the old file.
    fn rewrite_state<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a>;

    /// Purges all present entries from the Raft log, and overwrites their segments.
    fn erase_log<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a>;

    /// Waits until the present snapshot files are no longer needed, and overwrites them.
    fn erase_snapshots<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a>;
}

/// What the steps of a pass need from the rest of the node.
pub trait ErasureHooks: Send + Sync {
    /// Commits the change record that documents a removal, and waits until this member has applied it.
    fn document(&self, removed: RemovedRecords) -> BoxFuture<'_, io::Result<()>>;

    /// Gives the scheduled backup time to copy the log entries up to `index`.
    fn before_log_purge(&self, index: u64) -> BoxFuture<'_, ()>;

    /// Drops the snapshots that are only kept in case a client still wants them.
    fn release_snapshots(&self);

    /// Returns the receiver of the pass's progress, which a step can hand to another thread.
    fn progress(&self) -> Arc<dyn ErasureProgress>;
}

/// Receives the progress of a running pass.
pub trait ErasureProgress: Send + Sync {
    /// Notes that the pass has done more work, and is now at `done` of `total` in `activity`. The caller chooses the
    /// unit; `total` is 0 if the work cannot be measured. Never call this while waiting: it postpones the overdue alarm.
    fn advance(&self, activity: ErasureActivity, done: u64, total: u64);
}

crate::named_enum::named_enum! {
    /// What a member is doing about its erasures, in the order of a pass.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum ErasureActivity;
    /// The name of this activity in reports, responses and metrics.
    pub const fn as_str;

    /// No pass is running.
    Waiting => "waiting",
    /// Searching the change records in the state for dropped histories.
    SearchHistory => "search_history",
    /// Removing dropped histories from the audit files.
    RemoveHistory => "remove_history",
    /// Copying the live records to a new state file.
    CopyState => "copy_state",
    /// Overwriting a replaced state file.
    OverwriteState => "overwrite_state",
    /// Purging the Raft log.
    PurgeLog => "purge_log",
    /// Overwriting the purged log segments.
    OverwriteLog => "overwrite_log",
    /// Waiting for the snapshot files to be unused, and overwriting them.
    EraseSnapshots => "erase_snapshots",
    /// Cleaning the ledger and the auto-unseal file, and listing the files that are kept.
    CheckOtherFiles => "check_other_files",
    /// Writing the backup that replaces the older ones.
    WriteBackup => "write_backup",
    /// Overwriting the older backups.
    OverwriteBackups => "overwrite_backups",
    /// Having the receipt committed.
    CommitReceipt => "commit_receipt",
}

/// A member's report of its erasure pass, or of its wait for the next one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ErasurePassReport {
    /// The name of the [`ErasureActivity`]. It is a string so that a later release can add activities.
    #[n(0)]
    pub activity: String,
    /// How much of the activity is done; `None` if it cannot be measured.
    #[n(1)]
    pub percent: Option<u8>,
    /// The pass covers the erasures up to this log index; 0 while the member waits.
    #[n(2)]
    pub covers: u64,
    /// When the pass started by the member's clock, in milliseconds since the Unix epoch; `None` while the member waits.
    #[n(3)]
    pub started_at_ms: Option<u64>,
    /// How long ago the pass last advanced. While the member waits, how long it has been free to start a pass.
    #[n(4)]
    pub idle_ms: u64,
}
