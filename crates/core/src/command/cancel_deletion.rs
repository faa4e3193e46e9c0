//! Cancelling a pending key deletion.

use crate::access::Authenticated;
use crate::ids::KeyId;
use crate::keys::{decide, on_key};
use crate::lifecycle::KeyAction;
use crate::outcome::{Effect, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Cancels the pending deletion of a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CancelDeletion {
    /// The key whose deletion to cancel.
    #[n(0)]
    pub key: KeyId,
}

impl Rules for CancelDeletion {
    fn about(&self) -> About {
        About::of_key("CancelDeletion", Action::CancelDeletion, self.key)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| decide(key, KeyAction::CancelDeletion, step.now_ms))
    }
}
