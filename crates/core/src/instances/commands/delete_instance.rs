//! Deleting an instance.

use super::DeleteInstance;
use crate::access::{HeldRoles, Resource};
use crate::approvals::PrivilegeImpact;
use crate::approvals::description::irreversible::DATA_OF_SEVERAL_LOST;
use crate::machine::prelude::*;
use crate::{instances, keys, limits};

impl CommandRules for DeleteInstance {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::DeleteInstance,
            Action::DeleteInstance,
            Scope::Instance(self.instance),
        )
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Keys(Scope::Instance(self.instance))
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let id = self.instance;
        let instance = instances::find_open(step, id)?;
        if instance.name == instances::DEFAULT {
            return Err(Refusal::Permanent { what: ObjectKind::Instance });
        }
        let keys = step.read().keys_of(id, None, limits::KEYS_PER_BULK + 1);
        let keys = instances::all_destroyed(step, keys);
        let keys = keys.ok_or(Refusal::NotEmpty { what: ObjectKind::Instance })?;
        if !keys.is_empty() {
            let held = HeldRoles::of(&step.read(), who, step.time.rights_ms());
            held.permit(Action::PurgeKey, Resource::Instance(id))?;
            for key in &keys {
                keys::may_purge(key, step.now_ms)?;
            }
            step.check_erasure_hold()?;
            LimitKind::KeysAtOnce.check(keys.len(), limits::KEYS_PER_BULK)?;
            let versions = keys.iter().map(|key| key.version_count() as usize).sum();
            LimitKind::VersionsAtOnce.check(versions, limits::VERSIONS_PURGED_PER_ENTRY)?;
            step.accept(Consequence::EarlyPurge, keys.iter().any(|key| !key.is_erased()))?;
            for key in &keys {
                keys::audit_records::record_purge_within(step, key, self.about().name.as_str());
                keys::remove(step, key, step.now_ms);
            }
        }
        instances::remove(step, &instance);
        Ok(Effect::Instance(id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { instance: record.since(1, AuditFacts::INSTANCE, instance) } = self);

        record.text(&|words| {
            format!("delete {} and purge its destroyed keys", words.instance(instance))
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let removed = "The instance will be removed permanently, with its key rings, policies, services and role bindings.";
        Some(match effects.state.counts(self.instance).keys.iter().sum::<u64>() {
            0 => removed.to_owned(),
            _ => format!(
                "{removed} Its destroyed keys will be purged immediately: {DATA_OF_SEVERAL_LOST}."
            ),
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[
            ReappliedChange::DeletedInstances,
            ReappliedChange::PurgedKeys,
            ReappliedChange::DeletedRings,
            ReappliedChange::ImportParams,
            ReappliedChange::DisabledPrincipals,
            ReappliedChange::Recipients,
        ])
    }
}
