//! Disabling a principal.

use crate::access::Authenticated;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::ids::PrincipalId;
use crate::outcome::{Effect, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Disables a principal, which invalidates all of its credentials.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DisablePrincipal {
    /// The principal to disable.
    #[n(0)]
    pub principal: PrincipalId,
}

impl Rules for DisablePrincipal {
    fn about(&self) -> About {
        About::of_place("DisablePrincipal", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> Facts {
        Facts::one("principal", self.principal)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = principals::find(step.state, self.principal)?;
        record.disabled = true;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }
}
