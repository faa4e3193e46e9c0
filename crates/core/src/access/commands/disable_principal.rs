//! Disabling a principal.

use super::DisablePrincipal;
use crate::access::principal_helpers;
use crate::access::services;
use crate::approvals::removal;
use crate::ids::PrincipalId;
use crate::machine::prelude::*;
use crate::state::State;
use crate::{feature_levels, seal};

impl CommandRules for DisablePrincipal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::DisablePrincipal,
            Action::ManagePrincipals,
            Scope::Cluster,
        )
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, Some(self.principal))
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = principal_helpers::find(step.state, self.principal)?;
        // Custodians have no principal, and disable only the approvers whom they replace.
        let can_be_undone = step.has_safe_defaults()
            && step.principal != PrincipalId::NOBODY
            && !removal::is_permanent(&step.read(), self.principal, step.time.rights_ms());
        let disabled_at = if record.disabled { record.disabled_at } else { Some(step.index) };
        record.disabled_at = disabled_at.filter(|_| can_be_undone);
        record.disabled = true;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { principal: record.since(1, "principal", principal) } = self);

        record.text(&|words| format!("disable {}", words.principal(principal)));
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let EffectDescriber { state, now_ms, .. } = effects;
        let is_permanent = state.machine().feature_level() < feature_levels::SAFE_DEFAULTS
            || removal::is_permanent(state, self.principal, *now_ms);
        let is_disabled = state.principal(self.principal).is_some_and(|found| found.disabled);
        (is_permanent && !is_disabled)
            .then(|| "This principal can never be enabled again.".to_owned())
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::DisabledPrincipals])
    }
}
