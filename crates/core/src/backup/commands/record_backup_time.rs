//! Recording the time of a manual backup.

use super::NoteBackup;
use crate::machine::prelude::*;

impl CommandRules for NoteBackup {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::NoteBackup)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        step.machine.backup_saved_ms = Some(step.now_ms);
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }

    fn declare(&self, _: &mut Declaration) {
        let Self = self;
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
