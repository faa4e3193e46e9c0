//! Creating a key ring.

use super::CreateRing;
use crate::instances::model::RingRecord;
use crate::machine::prelude::*;
use crate::{feature_levels, instances, limits};

impl CommandRules for CreateRing {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::CreateRing,
            Action::ManageRings,
            Scope::Instance(self.instance),
        )
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let (id, instance, name) = (self.id, self.instance, &self.name);
        let mut record = instances::find_open(step, instance)?;
        let taken = step.read().ring(instance, id).is_some();
        if taken || step.read().ring_named(instance, name).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Ring });
        }
        let is_upgraded = step.machine.feature_level() >= feature_levels::INSTANCE_RULES;
        let longest = if is_upgraded { limits::RING_NAME_BYTES } else { limits::NAME_BYTES };
        LimitKind::NameBytes.check(name.len(), longest)?;
        LimitKind::Rings.check(record.rings as usize + 1, limits::RINGS_PER_INSTANCE as usize)?;
        record.rings += 1;
        step.state.put_instance(&record);
        step.state.put_ring(&RingRecord {
            id,
            instance,
            name: name.clone(),
            created_at_ms: step.now_ms,
            created_by: step.principal,
            keys: 0,
            migration: None,
            defaults: None,
        });
        Ok(Effect::Ring { instance, ring: id })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                id: record.since(1, "ring", id),
                instance: record.fact(AuditFacts::INSTANCE, instance),
                name: record.fact("name", name)
            } = self
        );

        record.text(&|words| format!("create key ring {name} in {}", words.instance(instance)));
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
