//! Disabling a principal.

use super::DisablePrincipal;
use crate::access::principal_helpers;
use crate::machine::prelude::*;
use crate::seal;

impl CommandRules for DisablePrincipal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("DisablePrincipal", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("principal", self.principal)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = principal_helpers::find(step.state, self.principal)?;
        record.disabled = true;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }
}
