//! Changing the policies of an instance, or its name.

use super::SetInstancePolicy;
use crate::access::{self, Resource};
use crate::approvals::PrivilegeImpact;
use crate::approvals::description::format_values::{self, list};
use crate::approvals::description::irreversible::weakened_protections;
use crate::instances::rules::InstanceRules;
use crate::instances::{self, model::InstanceRecord};
use crate::keys::lifecycle::DeletionPolicy;
use crate::keys::model::KeyRecord;
use crate::machine::outcome::TeamProblem;
use crate::machine::prelude::*;
use crate::state::State;
use crate::{annotations, feature_levels, limits};

impl CommandRules for SetInstancePolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::SetInstancePolicy,
            Action::SetInstancePolicy,
            Scope::Instance(self.instance),
        )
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

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut instance = instances::find_open(step, self.instance)?;
        let new_name = self.checked_name(step, who, &instance)?;
        let policy = self.policy.of(&instance.policy);
        policy.check(step.machine.deletion_floor_ms).map_err(Refusal::PolicyInvalid)?;
        step.accept(Consequence::UncoveredKeys, omits_keys(&step.read(), &instance, &policy))?;
        instance.policy = policy;
        if let Some(rules) = &self.rules {
            instance.rules = Some(rules.of(instance.rules, step.machine.feature_level())?);
        }
        if let Some(extras) = &self.extras {
            let scope = Scope::Instance(instance.id);
            let former = instance.approvals.take();
            instance.approvals = extras.approval_policy(step, who, scope, former.as_ref())?;
            extras.record_policy(step, scope, former.as_ref(), instance.approvals.as_ref());
            instance.exclusive_since.take_if(|_| instance.approvals.is_none());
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

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                instance: record.since(1, AuditFacts::INSTANCE, instance),
                policy: policy.declare(record),
                rules: if let Some(rules) = rules {
                    declare_rules(rules, record);
                },
                extras: if let Some(extras) = extras {
                    extras.declare(record, 1);
                },
                name: record.since(feature_levels::SETTINGS_AUDITED, "name", name)
            } = self
        );

        record.text(&|words| {
            let mut changes = format_values::deletion_policy(policy);
            changes.extend(rules.iter().flat_map(format_values::rules));
            changes.extend(extras.iter().flat_map(format_values::extras));
            changes.extend(name.iter().map(|name| format!("rename it to {name}")));

            let is_extended = rules.is_some() || extras.is_some() || name.is_some();
            let what = if is_extended { "policies" } else { "deletion policy" };

            format!(
                "change the {what} of {}: {}",
                words.instance(instance),
                list(changes, "no change")
            )
        });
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

/// Whether `policy` lengthens the time in which a deletion can be undone, which existing keys would not get.
fn omits_keys(state: &State<'_>, instance: &InstanceRecord, policy: &DeletionPolicy) -> bool {
    let undo_ms =
        |policy: &DeletionPolicy| policy.grace_ms.saturating_add(policy.restore_window_ms);
    let has_less = |key: KeyRecord| !key.is_erased() && undo_ms(&key.policy) < undo_ms(policy);

    undo_ms(policy) > undo_ms(&instance.policy).max(state.machine().deletion_floor_ms)
        && state
            .keys_of(instance.id, None, usize::MAX)
            .into_iter()
            .filter_map(|id| state.key(id))
            .any(has_less)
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
        if !step.read().services(instance).is_empty() {
            return Err(TeamProblem::HasServices.into());
        }
        LimitKind::NameBytes.check(name.len(), limits::NAME_BYTES)?;
        Ok(Some(name))
    }
}

fn declare_rules(rules: &InstanceRules, record: &mut Declaration) {
    decide!(
        InstanceRules {
            rotate_every_ms: record.seconds(
                feature_levels::COMPLETE_RECORDS,
                "rotate_every_s",
                *rotate_every_ms
            ),
            admission: match admission.map(|admission| admission.forbidden()) {
                Some(kinds) if kinds.is_empty() => record.fact("forbid", &"nothing"),
                Some(kinds) => record.list("forbid", kinds),
                None => {}
            },
            metrics: record.fact("metrics", metrics),
            networks: match networks.as_deref() {
                Some([]) => record.fact("networks", &"any"),
                Some(networks) => record.list("networks", networks.iter().map(ToString::to_string)),
                None => {}
            },
            private_only: record.fact("private_only", private_only)
        } = rules
    );
}
