//! Confirming a restore.

use super::ConfirmRestore;
use crate::machine::prelude::*;
use crate::restore::deletion_hold;

impl CommandRules for ConfirmRestore {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("ConfirmRestore", Action::SetDeletionFloor, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        // Windows that start now would end as soon as cluster time catches up with the clocks.
        step.check_clock_confirmed()?;
        deletion_hold::confirm(step);
        Ok(Effect::RestoreConfirmed)
    }
}
