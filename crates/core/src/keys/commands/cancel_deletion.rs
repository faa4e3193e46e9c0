//! Cancelling a pending key deletion.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Cancels the pending deletion of a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CancelDeletion {
    /// The key whose deletion to cancel.
    #[n(0)]
    pub key: KeyId,
}

impl CommandRules for CancelDeletion {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("CancelDeletion", Action::CancelDeletion, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| decide(key, KeyAction::CancelDeletion, step.now_ms))
    }
}
