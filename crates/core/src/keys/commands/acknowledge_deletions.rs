//! Acknowledging that deleted objects are no longer needed.

use super::AcknowledgeDeletions;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for AcknowledgeDeletions {
    /// The command acts on the cluster, because the alarm outlasts the key and its instance.
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::AcknowledgeDeletions,
            Action::SetDeletionFloor,
            Scope::Cluster,
        )
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        LimitKind::KeysAtOnce
            .check(self.keys.len() + self.instances.len(), limits::KEYS_PER_BULK)?;

        let instances = self.instances.iter().map(|instance| instance.0);
        for id in self.keys.iter().map(|key| key.0).chain(instances) {
            step.state.clear_deleted_object(id);
        }
        Ok(Effect::DeletionsAcknowledged)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                keys: record.list("keys", keys),
                instances: record.list("instances", instances)
            } = self
        );

        record.text(&|words| {
            let keys = keys.iter().map(|key| words.key(key));
            let all: Vec<String> =
                keys.chain(instances.iter().map(|instance| words.instance(instance))).collect();
            format!("end the alarm about the deletion of {}", all.join(", "))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
