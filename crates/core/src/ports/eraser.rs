//! The steps of an erasure pass that change a member's own files. `service` orders them, and `raft` performs them.

use super::BoxFuture;
use crate::audit::removal::RemovedRecords;
use std::io;

/// The names of the files that a step has replaced or removed.
pub type ErasedFiles<'a> = BoxFuture<'a, io::Result<Vec<String>>>;

/// Erases from a member's files what its state no longer holds. Each step can be repeated after a failure or a crash.
pub trait FileEraser: Send + Sync {
    /// Replaces the audit records of dropped histories with placeholders, after `hooks` has documented them.
    fn drop_history<'a>(&'a self, hooks: &'a dyn ErasureHooks) -> ErasedFiles<'a>;

    /// Replaces the state file with a copy that has only the live records, and overwrites the old file.
    fn rewrite_state(&self) -> ErasedFiles<'_>;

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
}
