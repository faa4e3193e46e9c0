//! Changing the policies of an instance, or its name.

use super::SetInstancePolicy;
use crate::access::{self, Resource};
use crate::approvals::PrivilegeImpact;
use crate::approvals::description::format_values::{self, list};
use crate::approvals::description::irreversible::weakened_protections;
use crate::instances::{self, model::InstanceRecord};
use crate::machine::prelude::*;
use crate::{annotations, feature_levels, limits};

impl CommandRules for SetInstancePolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::SetInstancePolicy,
            Action::SetInstancePolicy,
            Scope::Instance(self.instance),
        )
    }

    fn since(&self) -> u32 {
        if self.name.is_some() {
            return feature_levels::INSTANCE_RENAMES;
        }
        let is_extended = self.rules.is_some() || self.extras.is_some();
        if is_extended { feature_levels::INSTANCE_RULES } else { self.policy.since() }
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let present = || step.read().instance(self.instance)?.approvals;
        match self.extras.as_ref().is_some_and(|extras| extras.changes(present().as_ref())) {
            true => PrivilegeImpact::Policy(Scope::Instance(self.instance)),
            // The old name could then direct applications to keys without the policies.
            false if self.name.is_some() => PrivilegeImpact::Keys(Scope::Instance(self.instance)),
            false => PrivilegeImpact::Nothing,
        }
    }

    fn facts(&self) -> AuditFacts {
        let dual_delete = self.extras.iter().filter_map(|extras| extras.dual_delete);
        dual_delete.fold(AuditFacts::one("instance", self.instance), |facts, it| {
            facts.and("dual_delete", it)
        })
    }

    fn facts_at(&self, level: u32) -> AuditFacts {
        match level >= feature_levels::SETTINGS_AUDITED {
            true => self.facts().and_windows(&self.policy).and_some("name", self.name.as_ref()),
            false => self.facts(),
        }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut instance = instances::find_open(step, self.instance)?;
        let new_name = self.checked_name(step, who, &instance)?;
        let policy = self.policy.of(&instance.policy);
        policy.check(step.machine.deletion_floor_ms).map_err(Refusal::PolicyInvalid)?;
        instance.policy = policy;
        if let Some(rules) = &self.rules {
            instance.rules = Some(rules.of(instance.rules, step.machine.feature_level())?);
        }
        if let Some(extras) = &self.extras {
            let scope = Scope::Instance(instance.id);
            instance.approvals =
                extras.approval_policy(step, who, scope, instance.approvals.as_ref())?;
            instance.annotations = annotations::update::write(
                step,
                instance.annotations.as_ref(),
                &extras.annotations,
            )?;
        }
        if let Some(name) = new_name {
            step.state.delete_instance_name(&instance.name);
            name.clone_into(&mut instance.name);
        }
        step.state.put_instance(&instance);
        Ok(Effect::Instance(self.instance))
    }

    fn describe(&self, words: &CommandDescriber) -> String {
        let Self { instance, policy, rules, extras, name } = self;

        let mut changes = format_values::deletion_policy(policy);
        changes.extend(rules.iter().flat_map(format_values::rules));
        changes.extend(extras.iter().flat_map(format_values::extras));
        changes.extend(name.iter().map(|name| format!("rename it to {name}")));

        let is_extended = rules.is_some() || extras.is_some() || name.is_some();
        let what = if is_extended { "policies" } else { "deletion policy" };

        format!("change the {what} of {}: {}", words.instance(instance), list(changes, "no change"))
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let present = effects.state.instance(self.instance)?.policy;
        let sentences = weakened_protections(&present, &self.policy.of(&present));
        (!sentences.is_empty())
            .then(|| format!("{} This applies to keys created afterwards.", sentences.join(" ")))
    }

    fn on_restore(&self) -> RestoreRule {
        if self.extras.is_some() {
            RestoreRule::Holds(&[
                ReappliedChange::InstancePolicies,
                ReappliedChange::ApprovalPolicies,
            ])
        } else {
            RestoreRule::Holds(&[ReappliedChange::InstancePolicies])
        }
    }
}

impl SetInstancePolicy {
    /// Returns the name that `instance` gets, unless it keeps its own.
    fn checked_name(
        &self,
        step: &ApplyContext,
        who: &Authenticated,
        instance: &InstanceRecord,
    ) -> Result<Option<&str>, Refusal> {
        let Some(name) = self.name.as_deref() else { return Ok(None) };
        let now_ms = step.time.rights_ms();
        access::authorize(&step.read(), who, Action::CreateInstance, Resource::Cluster, now_ms)?;
        if name == instance.name {
            return Ok(None);
        }
        if instance.name == instances::DEFAULT {
            return Err(Refusal::Permanent { what: ObjectKind::Instance });
        }
        if step.read().instance_named(name).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Instance });
        }
        LimitKind::NameBytes.check(name.len(), limits::NAME_BYTES)?;
        Ok(Some(name))
    }
}
