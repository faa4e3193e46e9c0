//! Confirming a restore.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::restore::deletion_hold;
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
        deletion_hold::confirm(step);
        Ok(Effect::RestoreConfirmed)
    }
}
