//! Setting or removing an approval policy.

use super::SetApprovalPolicy;
use crate::approvals::description::format_values;
use crate::approvals::description::irreversible::KEY_POLICY_STAYS;
use crate::approvals::policy::ApprovalPolicy;
use crate::approvals::privilege_impact::PrivilegeImpact;
use crate::approvals::requirements::{PolicyInForce, needs_acceptance};
use crate::approvals::roster::check_satisfiable;
use crate::approvals::{key_policy_sweep, policy_fact};
use crate::instances::model::InstanceRecord;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::prelude::*;
use crate::{feature_levels, instances, limits, seal};

impl CommandRules for SetApprovalPolicy {
    fn about(&self) -> CommandSpec {
        match self.scope {
            Scope::Key(key) => {
                CommandSpec::of_key(CommandName::SetApprovalPolicy, Action::SetApprovalPolicy, key)
            }
            place => CommandSpec::of_place(
                CommandName::SetApprovalPolicy,
                Action::SetApprovalPolicy,
                place,
            ),
        }
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Policy(self.scope)
    }

    fn since(&self) -> u32 {
        let of_exclusive = self.exclusive.map_or(1, |_| feature_levels::SAFE_DEFAULTS);
        self.policy.as_ref().map_or(1, ApprovalPolicy::since).max(of_exclusive)
    }

    fn widens_rights(&self, _: &ApplyContext) -> bool {
        // Such a policy lets Writers delete keys among themselves.
        let lends = |it: &ApprovalPolicy| {
            it.covers(Action::DeleteKey) && !it.role.permits(Action::DeleteKey)
        };
        self.policy.as_ref().is_some_and(lends)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let is_misplaced = self.exclusive.is_some() && !matches!(self.scope, Scope::Instance(_));
        if is_misplaced || self.policy.as_ref().is_some_and(|policy| !policy.fits(self.scope)) {
            return Err(Refusal::NoPolicyHere);
        }

        match self.scope {
            Scope::Cluster => {
                let policy = self.replacing(step, step.machine.approvals.as_ref())?;
                let weakens = self.weakens(step, step.machine.approvals.as_ref());
                step.accept(Consequence::WeakerProtection, weakens)?;
                step.machine.approvals = policy;
                Ok(Effect::ApprovalPolicy { scope: self.scope })
            }
            Scope::Instance(id) => {
                let mut instance = instances::find_open(step, id)?;
                let policy = self.replacing(step, instance.approvals.as_ref())?;
                let was_exclusive = instance.exclusive_since.is_some();
                let is_exclusive = policy.is_some() && self.exclusive.unwrap_or(was_exclusive);
                let opens = policy.is_some() && was_exclusive && !is_exclusive;
                let consequences = [
                    (opens || self.weakens(step, instance.approvals.as_ref()))
                        .then_some(Consequence::WeakerProtection),
                    self.omits_keys(step, &instance).then_some(Consequence::UncoveredKeys),
                ];
                step.accept_all(consequences.into_iter().flatten())?;
                instance.approvals = policy;
                instance.exclusive_since =
                    is_exclusive.then(|| instance.exclusive_since.unwrap_or(step.index));
                if is_exclusive && !was_exclusive {
                    check_own_approvers(step, &instance)?;
                }
                step.state.put_instance(&instance);
                if self.existing_keys == Some(true) {
                    key_policy_sweep::cover_existing(step, instance);
                }
                Ok(Effect::ApprovalPolicy { scope: self.scope })
            }
            Scope::Ring(..) => Err(Refusal::NoPolicyHere),
            Scope::Key(_) => on_key(step, self, |step, key| {
                let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
                let level = step.machine.feature_level();
                let keeps = |new: &&ApprovalPolicy| {
                    key.approvals.iter().all(|old| new.includes(old, level))
                };
                let policy = self.policy.as_ref().filter(keeps).ok_or(Refusal::PolicyStays)?;
                key.approvals = self.replacing(step, key.approvals.as_ref())?;
                instances::note_approvals(step, key.instance, policy);
                Ok(next)
            }),
        }
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                scope: record.since(1, "scope", scope),
                policy: {
                    record.whole(policy_fact::POLICY, &policy_fact::format(policy.as_ref()));
                    if let Some(policy) = policy {
                        record.exempt(&policy.set_at, "the state machine replaces it");
                    }
                },
                existing_keys: record.since(1, "existing_keys", existing_keys),
                exclusive: record.fact("exclusive", exclusive),
            } = self
        );

        record.text(&|words| {
            let existing = if *existing_keys == Some(true) { " and its existing keys" } else { "" };
            let scope = format!("{}{existing}", words.scope(scope));
            let exclusive = match exclusive {
                Some(true) => "; it is exclusive: cluster-wide roles do not vote under it, and newer ones and outside credentials use no key, until it accepts them",
                Some(false) => "; it is not exclusive",
                None => "",
            };
            match policy {
                Some(policy) => format_values::approval_policy(policy, &scope) + exclusive,
                None => format!("remove the approval policy of {scope}"),
            }
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        let Self { scope, policy, existing_keys, exclusive: _ } = self;
        let is_on_keys = matches!(scope, Scope::Key(_)) || *existing_keys == Some(true);
        (is_on_keys && policy.is_some()).then(|| KEY_POLICY_STAYS.to_owned())
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::ApprovalPolicies])
    }
}

/// Refuses to make a policy exclusive that only central staff can satisfy.
fn check_own_approvers(step: &mut ApplyContext, instance: &InstanceRecord) -> Result<(), Refusal> {
    let Some(policy) = instance.approvals.clone() else { return Ok(()) };
    let need = PolicyInForce::of(Scope::Instance(instance.id), policy);

    crate::approvals::rehearse(step, |step| {
        step.state.put_instance(instance);
        check_satisfiable(step, &need)
    })
}

impl SetApprovalPolicy {
    /// Whether the new policy asks for less than `former`. A removal is a command of its own.
    fn weakens(&self, step: &ApplyContext, former: Option<&ApprovalPolicy>) -> bool {
        let level = step.machine.feature_level();
        self.policy.as_ref().zip(former).is_some_and(|(new, former)| !new.includes(former, level))
    }

    /// Whether the new policy asks for more than the instance's present one, but not of the keys that it has.
    fn omits_keys(&self, step: &ApplyContext, instance: &InstanceRecord) -> bool {
        let Some(new) = self.policy.as_ref().filter(|_| self.existing_keys != Some(true)) else {
            return false;
        };
        let level = step.machine.feature_level();
        let asks_more =
            instance.approvals.as_ref().is_none_or(|former| !former.includes(new, level));
        asks_more && !step.read().keys_of(instance.id, None, 1).is_empty()
    }

    /// The policy to store in place of `former`, if it is valid.
    fn replacing(
        &self,
        step: &ApplyContext,
        former: Option<&ApprovalPolicy>,
    ) -> Result<Option<ApprovalPolicy>, Refusal> {
        let Some(policy) = &self.policy else { return Ok(None) };
        if !limits::APPROVAL_LIFE_MS.contains(&policy.life_ms) {
            return Err(Refusal::ApprovalLife);
        }
        let most_groups = limits::GROUPS_PER_POLICY.min(policy.quorum.get().into());
        LimitKind::Groups.check(policy.groups().count(), most_groups)?;
        // Keep `set_at`, so that changing a policy does not implicitly accept newer approvers.
        let now = needs_acceptance(&step.read()).then_some(step.index);
        let set_at = former.map_or(now, |former| former.set_at);
        let need = PolicyInForce::of(self.scope, ApprovalPolicy { set_at, ..policy.clone() });
        check_satisfiable(step, &need)?;
        Ok(Some(need.policy))
    }
}
