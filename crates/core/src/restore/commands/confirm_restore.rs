//! Confirming a restore.

use super::ConfirmRestore;
use crate::approvals::description::irreversible::DATA_OF_SEVERAL_LOST;
use crate::machine::prelude::*;
use crate::restore::deletion_hold;

impl CommandRules for ConfirmRestore {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::ConfirmRestore, Action::SetDeletionFloor, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        // Windows that start now would end as soon as cluster time catches up with the clocks.
        step.check_clock_confirmed()?;
        deletion_hold::confirm(step);
        Ok(Effect::RestoreConfirmed)
    }

    fn declare(&self, record: &mut Declaration) {
        let Self = self;

        record.text(&|_| {
        "confirm the restore: destroyed keys and closed instances will be purged when their windows expire".to_owned()
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        Some(format!(
            "The windows of destroyed keys and closed instances will start over. When they end, the keys will be erased: \
             {DATA_OF_SEVERAL_LOST}."
        ))
    }

    fn on_restore(&self) -> RestoreRule {
        // A restore holds timers again, even if an earlier one was confirmed.
        RestoreRule::Lost
    }
}
