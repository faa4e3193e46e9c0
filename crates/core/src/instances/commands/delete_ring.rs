//! Deleting a key ring.

use super::DeleteRing;
use crate::access::binding_limits_and_gc;
use crate::approvals::PrivilegeImpact;
use crate::keys::object::earlier_id;
use crate::machine::prelude::*;
use crate::{instances, keys, limits};

impl CommandRules for DeleteRing {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::DeleteRing,
            Action::ManageRings,
            Scope::Ring(self.instance, self.ring),
        )
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        match self.force {
            true => PrivilegeImpact::Keys(Scope::Ring(self.instance, self.ring)),
            false => PrivilegeImpact::Nothing,
        }
    }

    fn widens_rights(&self, _: &ApplyContext) -> bool {
        self.force
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let (instance, id) = (self.instance, self.ring);
        let mut record = instances::find_open(step, instance)?;
        let ring =
            step.read().ring(instance, id).ok_or(Refusal::NotFound { what: ObjectKind::Ring })?;
        if id == instance.default_ring() {
            return Err(Refusal::Permanent { what: ObjectKind::Ring });
        }
        let keys = step.read().keys_in(id, None, limits::KEYS_PER_BULK + 1);
        let keys = instances::all_destroyed(step, keys);
        let keys = keys.filter(|keys| self.force || keys.is_empty());
        let keys = keys.ok_or(Refusal::NotEmpty { what: ObjectKind::Ring })?;
        LimitKind::KeysAtOnce.check(keys.len(), limits::KEYS_PER_BULK)?;
        for key in &keys {
            earlier_id::check_move(&step.read(), key, instance.default_ring())?;
        }

        for key in keys {
            keys::move_to(step, &key, instance.default_ring());
        }
        step.state.delete_ring(&ring);
        binding_limits_and_gc::orphan(step, id.0);
        record.rings = record.rings.saturating_sub(1);
        step.state.put_instance(&record);
        Ok(Effect::Ring { instance, ring: id })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                instance: record.fact(AuditFacts::INSTANCE, instance),
                ring: record.since(1, "ring", ring),
                force: record.flag("force", *force)
            } = self
        );

        record.text(&|words| {
            let moves =
                if *force { ", and move its destroyed keys to the default ring" } else { "" };
            format!("delete {}{moves}", words.scope(&Scope::Ring(*instance, *ring)))
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let has_bindings = !effects.state.grants_on(self.ring.0, 1).is_empty();
        has_bindings.then(|| {
            "The key ring's role bindings will be removed. A new key ring with the same name will not have them.".to_owned()
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::DeletedRings])
    }
}
