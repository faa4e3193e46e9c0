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

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("instance", self.instance)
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

    fn describe(&self, words: &CommandDescriber) -> String {
        let Self { instance, keys, calls_per_second } = self;
        let changes = format_values::quota(*keys, *calls_per_second);
        format!("change the quota of {}: {changes}", words.instance(instance))
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::InstancePolicies])
    }
}
