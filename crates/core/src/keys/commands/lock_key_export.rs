//! Locking a key against export.

use super::LockKeyExport;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::prelude::*;

impl CommandRules for LockKeyExport {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("LockKeyExport", Action::SetKeyPolicy, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
            key.lock_export().map(|()| next)
        })
    }
}
