//! Disabling a key.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Disables a key: from then on no node uses it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DisableKey {
    /// The key to disable.
    #[n(0)]
    pub key: KeyId,
}

impl CommandRules for DisableKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("DisableKey", Action::DisableKey, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::Disable, step.now_ms)?;
            key.disabled_at_ms = Some(step.now_ms);
            Ok(next)
        })
    }
}
