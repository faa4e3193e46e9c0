//! Confirming a restore.

use crate::access::Authenticated;
use crate::grant::Scope;
use crate::outcome::{Effect, Refusal};
use crate::restore::hold;
use crate::roles::Action;
use crate::rules::{CommandRules, CommandSpec};
use crate::step::ApplyContext;
use minicbor::{Decode, Encode};

/// Restarts the deletion timers that a restore paused, each with its full window. Succeeds if there are none.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConfirmRestore;

impl CommandRules for ConfirmRestore {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("ConfirmRestore", Action::SetDeletionFloor, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        // Windows that start now would end as soon as cluster time catches up with the clocks.
        step.check_clock_confirmed()?;
        hold::confirm(step);
        Ok(Effect::RestoreConfirmed)
    }
}
