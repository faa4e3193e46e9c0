//! The request to delete a key.

use super::set_alias::{alias_successor, hand_over};
use super::{AliasRelease, DeleteKey};
use crate::access::caller::CredentialRef;
use crate::approvals::description::format_values::duration;
use crate::approvals::{ImpliedAction, PrivilegeImpact};
use crate::feature_levels;
use crate::keys::lifecycle::{self, DeletionPolicy, KeyAction};
use crate::keys::model::{Deletion, KeyRecord};
use crate::keys::object::clients::client_credential;
use crate::keys::object::deleted::DeletedObject;
use crate::keys::{decide, on_key};
use crate::machine::prelude::*;
use crate::mutants::Mutant;

impl CommandRules for DeleteKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::DeleteKey, Action::DeleteKey, self.key)
    }

    fn since(&self) -> u32 {
        let of_grace = self.min_grace_ms.map_or(1, |_| feature_levels::AWS_KMS);
        self.aliases.map_or(1, |_| feature_levels::TRANSIT).max(of_grace)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        if self.aliases.is_some() { PrivilegeImpact::Alias } else { PrivilegeImpact::Nothing }
    }

    fn implied_actions(&self, step: &ApplyContext) -> Vec<ImpliedAction> {
        let Some(key) = &step.key else { return Vec::new() };
        let mut implied =
            ImpliedAction::on(key.id, key.state.is_usable().then_some(Action::DisableKey));
        if let Some(release) = self.aliases.filter(|_| !key.aliases.is_empty()) {
            implied.push(ImpliedAction { key: key.id, action: Action::ManageAliases });
            implied.extend(release.implied_action());
        }
        implied
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut successor = None;
        let effect = on_key(step, self, |step, key| {
            let now_ms = step.now_ms;
            let policy = DeletionPolicy {
                grace_ms: key.policy.grace_ms.max(self.min_grace_ms.unwrap_or(0)),
                ..key.policy.clone()
            };
            let next = decide(key, KeyAction::Delete, now_ms)?;
            let next = lifecycle::transition(&policy, key.situation(now_ms), KeyAction::Delete)
                .unwrap_or(next);
            unprotected(key, self.force)?;
            step.check_clock_confirmed()?;
            if let Some(AliasRelease::MoveTo(id)) = self.aliases {
                let found = alias_successor(step, who, key, id, key.aliases.len())?;
                if !found.state.is_usable() {
                    return Err(Refusal::NotFound { what: ObjectKind::Key });
                }
                successor = Some((key.clone(), found));
            }
            if !Mutant::DeletionRaisesNoAlarm.active() {
                record_deleted_object(step, who, key);
            }
            key.deletion = Some(Deletion {
                requested_at_ms: now_ms,
                requested_by: step.principal,
                asked_from: key.state,
                force: self.force,
                destroyed_at_ms: None,
                erased: false,
                hold: None,
                min_grace_ms: self.min_grace_ms,
            });
            if self.aliases.is_some() {
                key.alias_dates = None;
                for alias in std::mem::take(&mut key.aliases) {
                    step.state.delete_alias(key.instance, &alias);
                }
            }
            Ok(next)
        })?;
        if let Some((former, successor)) = successor {
            hand_over(step, &former, &successor, &former.aliases);
        }
        Ok(effect)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.key(key),
                force: record.flag("force", *force),
                aliases: if let Some(aliases) = aliases {
                    aliases.declare(record, feature_levels::COMPLETE_RECORDS);
                },
                min_grace_ms: record.seconds(1, "min_grace_s", *min_grace_ms)
            } = self
        );

        record.text(&|words| {
            let after = min_grace_ms
                .map_or_else(String::new, |ms| format!(" after at least {}", duration(ms)));
            let despite = if *force { ", even if resources are registered" } else { "" };
            let aliases = match aliases {
                None => String::new(),
                Some(AliasRelease::Free) => ", and free its aliases".to_owned(),
                Some(AliasRelease::MoveTo(to)) => {
                    format!(", and move its aliases to {}", words.key(to))
                }
            };

            format!("delete {}{after}{despite}{aliases}", words.key(key))
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let key = effects.key(self.key)?;
        Some(effects.deletion(&key, key.policy.grace_ms.max(self.min_grace_ms.unwrap_or(0))))
    }

    fn on_restore(&self) -> RestoreRule {
        // A deletion that is pending in the restored state is always cancelled.
        RestoreRule::Holds(&[ReappliedChange::DisabledKeys, ReappliedChange::PurgedKeys])
    }
}

/// Records the deletion of an object in service, unless its own client destroys it before activating it, as KMIP allows.
fn record_deleted_object(step: &mut ApplyContext, who: &Authenticated, key: &KeyRecord) {
    if step.machine.feature_level() < feature_levels::KEY_HOLDERS || !key.is_object_in_service() {
        return;
    }

    let is_active = key.object_status().is_some_and(|status| status.is_active(step.now_ms));
    if is_active || !is_by_client(step, who, key) {
        let place = Some((key.ring, key.id));
        let deleted = DeletedObject { instance: key.instance, key: place, at_ms: step.now_ms };
        step.state.put_deleted_object(&deleted);
    }
}

/// Whether the requester has used a certificate, as every KMIP client does, and has the object's key ring as its home.
fn is_by_client(step: &ApplyContext, who: &Authenticated, key: &KeyRecord) -> bool {
    let credential = client_credential(&step.read(), who, key.instance, key.ring);
    matches!(credential, Some(CredentialRef::Certificate(..)))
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
