//! A compact bit set of key actions, for use in refusals.

use super::KeyAction;
use minicbor::{Decode, Encode};

/// The set of actions that a key's state allowed when another action was refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Allowed(#[n(0)] u32);

const _: () = assert!(KeyAction::ALL.len() <= 32);

impl Allowed {
    /// The actions, in the order of [`KeyAction::ALL`].
    pub fn actions(self) -> impl Iterator<Item = KeyAction> {
        KeyAction::ALL.into_iter().filter(move |action| self.0 & bit(*action) != 0)
    }

    /// Joins the action names with `separator`. Omits reading, which is always allowed, and scheduled rotation, which
    /// callers cannot request.
    pub fn list(self, separator: &str) -> String {
        let told =
            |action: &KeyAction| !matches!(action, KeyAction::Read | KeyAction::ScheduledRotation);
        let names: Vec<_> = self.actions().filter(told).map(|action| action.to_string()).collect();
        names.join(separator)
    }
}

impl FromIterator<KeyAction> for Allowed {
    fn from_iter<T: IntoIterator<Item = KeyAction>>(actions: T) -> Self {
        Self(actions.into_iter().fold(0, |set, action| set | bit(action)))
    }
}

fn bit(action: KeyAction) -> u32 {
    1 << action as u32
}
