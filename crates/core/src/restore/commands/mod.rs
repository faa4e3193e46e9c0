//! The command that confirms a restore.

pub(crate) mod confirm_restore;
