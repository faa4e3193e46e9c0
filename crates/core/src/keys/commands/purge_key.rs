//! Purging a destroyed key.

use super::PurgeKey;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, may_purge, on_key};
use crate::machine::prelude::*;

impl CommandRules for PurgeKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("PurgeKey", Action::PurgeKey, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::Purge, step.now_ms)?;
            may_purge(key, step.now_ms)?;
            Ok(next)
        })
    }
}
