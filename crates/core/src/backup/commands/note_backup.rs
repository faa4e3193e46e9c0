//! Recording the time of a manual backup.

use crate::access::Authenticated;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// A node has sent the last part of a backup to a client. The time is replicated, so that every node knows how old
/// the newest backup is, also after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NoteBackup;

impl CommandRules for NoteBackup {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster("NoteBackup")
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        step.machine.backup_saved_ms = Some(step.now_ms);
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }
}
