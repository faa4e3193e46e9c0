//! Commands that schedule and track backups.

pub(crate) mod note_backup;
pub(crate) mod schedule_backups;
