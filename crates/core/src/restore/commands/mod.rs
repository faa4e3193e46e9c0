//! The command that confirms a restore.

mod confirm_restore;
use minicbor::{Decode, Encode};

/// Restarts the deletion timers that a restore paused, each with its full window. Succeeds if there are none.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConfirmRestore;
