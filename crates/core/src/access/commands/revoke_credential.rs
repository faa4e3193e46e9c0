//! Revoking a credential.

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{Authenticated, principals};
use crate::audit::facts::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Removes a credential other than a token from its principal. Tokens have their own command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeCredential {
    /// The id of the credential, see [`crate::access::credentials::Credential::id`].
    #[n(0)]
    pub credential: String,
}

impl CommandRules for RevokeCredential {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("RevokeCredential", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("credential", &self.credential)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let owner = step.read().owner_of(&self.credential);
        let owner = owner.ok_or(Refusal::NotFound { what: ObjectKind::Credential })?;
        let mut owner = principals::find(step.state, owner)?;
        principals::remove_credential(step.state, &mut owner, &self.credential);
        step.state.put_principal(&owner);
        Ok(Effect::Principal(owner.id))
    }
}
