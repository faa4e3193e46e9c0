//! The request to delete a key.

use super::{AliasRelease, DeleteKey};
use crate::access::{self, Resource};
use crate::approvals::PrivilegeImpact;
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::model::{Deletion, KeyRecord};
use crate::keys::{self, decide, on_key};
use crate::machine::prelude::*;
use crate::mutants::Mutant;
use crate::{feature_levels, limits};

impl CommandRules for DeleteKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("DeleteKey", Action::DeleteKey, self.key)
    }

    fn since(&self) -> u32 {
        self.aliases.map_or(1, |_| feature_levels::TRANSIT)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        if self.aliases.is_some() { PrivilegeImpact::Alias } else { PrivilegeImpact::Nothing }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut successor = None;
        let effect = on_key(step, self, |step, key| {
            let now_ms = step.now_ms;
            let next = decide(key, KeyAction::Delete, now_ms)?;
            unprotected(key, self.force)?;
            step.check_clock_confirmed()?;
            if let Some(AliasRelease::MoveTo(id)) = self.aliases {
                successor = Some((successor_of(step, who, key, id)?, key.aliases.clone()));
            }
            key.deletion = Some(Deletion {
                requested_at_ms: now_ms,
                requested_by: step.principal,
                asked_from: key.state,
                force: self.force,
                destroyed_at_ms: None,
                erased: false,
                hold: None,
            });
            if self.aliases.is_some() {
                for alias in std::mem::take(&mut key.aliases) {
                    step.state.delete_alias(key.instance, &alias);
                }
            }
            Ok(next)
        })?;
        if let Some((before, aliases)) = successor {
            let mut after = before.clone();
            for alias in aliases {
                step.state.put_alias(after.instance, &alias, after.id);
                after.aliases.push(alias);
            }
            keys::changed(step, &before, after, "AddAlias");
        }
        Ok(effect)
    }
}

/// Returns the key `id`, if the caller may give it the aliases of `deleted`.
fn successor_of(
    step: &mut ApplyContext,
    who: &Authenticated,
    deleted: &KeyRecord,
    id: KeyId,
) -> Result<KeyRecord, Refusal> {
    let found = Some(id).filter(|id| *id != deleted.id).and_then(|id| step.settle(id));
    let key = found.filter(|key| key.instance == deleted.instance && key.state.is_usable());
    let key = key.ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
    access::authorize(
        &step.read(),
        who,
        Action::ManageAliases,
        Resource::of_key(&key),
        step.time.rights_ms(),
    )?;
    LimitKind::Aliases.check(key.aliases.len() + deleted.aliases.len(), limits::ALIASES_PER_KEY)?;
    Ok(key)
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
