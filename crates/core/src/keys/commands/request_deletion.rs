//! The request to delete a key.

use super::DeleteKey;
use crate::approvals::PrivilegeImpact;
use crate::feature_levels;
use crate::keys::lifecycle::KeyAction;
use crate::keys::model::{Deletion, KeyRecord};
use crate::keys::{decide, on_key};
use crate::machine::prelude::*;
use crate::mutants::Mutant;

impl CommandRules for DeleteKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("DeleteKey", Action::DeleteKey, self.key)
    }

    fn since(&self) -> u32 {
        self.frees_aliases.map_or(1, |_| feature_levels::TRANSIT)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        if self.frees_aliases == Some(true) {
            PrivilegeImpact::Alias
        } else {
            PrivilegeImpact::Nothing
        }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let now_ms = step.now_ms;
            let next = decide(key, KeyAction::Delete, now_ms)?;
            unprotected(key, self.force)?;
            step.check_clock_confirmed()?;
            key.deletion = Some(Deletion {
                requested_at_ms: now_ms,
                requested_by: step.principal,
                asked_from: key.state,
                force: self.force,
                destroyed_at_ms: None,
                erased: false,
                hold: None,
            });
            if self.frees_aliases == Some(true) {
                for alias in std::mem::take(&mut key.aliases) {
                    step.state.delete_alias(key.instance, &alias);
                }
            }
            Ok(next)
        })
    }
}

/// Refuses to delete a key that is under retention, or that has registered resources unless `force` is set.
pub(super) fn unprotected(key: &KeyRecord, force: bool) -> Result<(), Refusal> {
    if key.protecting > 0 && !Mutant::ForceRetention.active() {
        return Err(Refusal::Retention { registrations: key.protecting });
    }
    if key.registrations > 0 && !force {
        return Err(Refusal::Registered { registrations: key.registrations });
    }
    Ok(())
}
