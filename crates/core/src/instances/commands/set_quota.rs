//! Setting the resource quota of an instance.

use super::SetQuota;
use crate::approvals::description::format_values;
use crate::instances;
use crate::instances::model::Quota;
use crate::machine::prelude::*;

impl CommandRules for SetQuota {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::SetQuota, Action::CreateInstance, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut instance = instances::find_open(step, self.instance)?;
        let before = instance.quota.unwrap_or_default();
        let keys = self.keys.unwrap_or(before.keys);
        let calls_per_second = self.calls_per_second.unwrap_or(before.calls_per_second);
        let quota = Quota { keys, calls_per_second };
        instance.quota = (quota != Quota::default()).then_some(quota);
        step.state.put_instance(&instance);
        Ok(Effect::Instance(self.instance))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                instance: record.since(1, AuditFacts::INSTANCE, instance),
                keys: record.fact("max_keys", keys),
                calls_per_second: record.fact("calls_per_second", calls_per_second)
            } = self
        );

        record.text(&|words| {
            let changes = format_values::quota(*keys, *calls_per_second);
            format!("change the quota of {}: {changes}", words.instance(instance))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::InstancePolicies])
    }
}
