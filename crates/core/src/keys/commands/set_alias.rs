//! Aliases of a key.

use super::SetAlias;
use crate::approvals::{PrivilegeImpact, accepted_approvers};
use crate::ids::InstanceId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for SetAlias {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(
            if self.present { "AddAlias" } else { "RemoveAlias" },
            Action::ManageAliases,
            self.key,
        )
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let frees = !self.present && accepted_approvers::is_required(&step.read());
        if frees { PrivilegeImpact::Alias } else { PrivilegeImpact::Nothing }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::Alias, step.now_ms)?;
            if self.present {
                is_free(step, key.instance, &self.alias)?;
                LimitKind::NameBytes.check(self.alias.len(), limits::NAME_BYTES)?;
                LimitKind::Aliases.check(key.aliases.len() + 1, limits::ALIASES_PER_KEY)?;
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
    step: &mut ApplyContext,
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
