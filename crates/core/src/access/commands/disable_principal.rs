//! Disabling a principal.

use super::DisablePrincipal;
use crate::access::principal_helpers;
use crate::machine::prelude::*;
use crate::seal;

impl CommandRules for DisablePrincipal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::DisablePrincipal,
            Action::ManagePrincipals,
            Scope::Cluster,
        )
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = principal_helpers::find(step.state, self.principal)?;
        record.disabled = true;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { principal: record.since(1, "principal", principal) } = self);

        record.text(&|words| format!("disable {}", words.principal(principal)));
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let is_disabled =
            effects.state.principal(self.principal).is_some_and(|found| found.disabled);
        (!is_disabled).then(|| "A disabled principal can never be enabled again.".to_owned())
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::DisabledPrincipals])
    }
}
