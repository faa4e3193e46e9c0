//! Commands that schedule and track backups.

mod record_backup_time;
mod schedule_backups;
use crate::machine::model::BackupSchedule;
use minicbor::{Decode, Encode};

/// Sets how often nodes write backups, and to which directory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleBackups {
    /// The new schedule; `None` disables scheduled backups.
    #[n(0)]
    pub schedule: Option<BackupSchedule>,
}

/// A node has sent the last part of a backup to a client. The time is replicated, so that every node knows how old
/// the newest backup is, also after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NoteBackup;
