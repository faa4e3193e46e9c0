//! Aliases of a key.

use crate::access::Authenticated;
use crate::approvals::{Stake, acceptance};
use crate::ids::{InstanceId, KeyId};
use crate::keys::{decide, on_key};
use crate::lifecycle::KeyAction;
use crate::limits;
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Adds or removes an alias.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetAlias {
    /// The key whose aliases change.
    #[n(0)]
    pub key: KeyId,
    /// The alias.
    #[n(1)]
    pub alias: String,
    /// Add (true) or remove (false).
    #[n(2)]
    pub present: bool,
}

impl Rules for SetAlias {
    fn about(&self) -> About {
        About::of_key(
            if self.present { "AddAlias" } else { "RemoveAlias" },
            Action::ManageAliases,
            self.key,
        )
    }

    fn stake(&self, step: &Step<'_, '_>) -> Stake {
        let frees = !self.present && acceptance::is_required(&step.read());
        if frees { Stake::Alias } else { Stake::Nothing }
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::Alias, step.now_ms)?;
            if self.present {
                is_free(step, key.instance, &self.alias)?;
                Bounded::NameBytes.check(self.alias.len(), limits::NAME_BYTES)?;
                Bounded::Aliases.check(key.aliases.len() + 1, limits::ALIASES_PER_KEY)?;
                key.aliases.push(self.alias.clone());
                step.state.put_alias(key.instance, &self.alias, key.id);
            } else {
                let place = key.aliases.iter().position(|name| *name == self.alias);
                let place = place.ok_or(Refusal::NotFound { what: ObjectKind::Alias })?;
                key.aliases.remove(place);
                step.state.delete_alias(key.instance, &self.alias);
            }
            Ok(next)
        })
    }
}

/// Checks that an alias is unused. Runs its owner's due timers first, since a purge would free the alias.
pub(super) fn is_free(
    step: &mut Step<'_, '_>,
    instance: InstanceId,
    alias: &str,
) -> Result<(), Refusal> {
    match step.read().alias(instance, alias) {
        Some(holder) if step.settle(holder).is_some() => {
            Err(Refusal::AlreadyExists { what: ObjectKind::Alias })
        }
        _ => Ok(()),
    }
}
