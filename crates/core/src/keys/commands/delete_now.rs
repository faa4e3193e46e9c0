//! Destroying a key before its deletion grace period ends.

use super::delete_key::unprotected;
use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Destroys a key that is pending deletion, skipping the rest of its grace period.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteNow {
    /// The key to destroy.
    #[n(0)]
    pub key: KeyId,
}

impl CommandRules for DeleteNow {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("DeleteNow", Action::DeleteKey, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::DeleteNow, step.now_ms)?;
            // Resources may have been registered since the deletion was requested.
            unprotected(key, key.deletion.as_ref().is_some_and(|deletion| deletion.force))?;
            step.check_clock_confirmed()?;
            Ok(next)
        })
    }
}
