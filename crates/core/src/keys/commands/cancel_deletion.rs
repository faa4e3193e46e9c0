//! Cancelling a pending key deletion.

use super::CancelDeletion;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::prelude::*;

impl CommandRules for CancelDeletion {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("CancelDeletion", Action::CancelDeletion, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| decide(key, KeyAction::CancelDeletion, step.now_ms))
    }
}
