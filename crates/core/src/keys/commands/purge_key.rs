//! Purging a destroyed key.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, may_purge, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Removes all data of a destroyed key, leaving only a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PurgeKey {
    /// The key to purge.
    #[n(0)]
    pub key: KeyId,
}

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
