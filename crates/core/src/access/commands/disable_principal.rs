//! Disabling a principal.

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{Authenticated, principals};
use crate::audit::facts::AuditFacts;
use crate::ids::PrincipalId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::seal;
use minicbor::{Decode, Encode};

/// Disables a principal, which invalidates all of its credentials.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DisablePrincipal {
    /// The principal to disable.
    #[n(0)]
    pub principal: PrincipalId,
}

impl CommandRules for DisablePrincipal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("DisablePrincipal", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("principal", self.principal)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = principals::find(step.state, self.principal)?;
        record.disabled = true;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }
}
