//! Adding a credential to a principal.

use crate::access::credentials::{Credential, CredentialRecord};
use crate::access::grant::{Scope, Subject};
use crate::access::roles::Action;
use crate::access::{Authenticated, principals};
use crate::approvals::{PrivilegeImpact, acceptance};
use crate::audit::facts::AuditFacts;
use crate::ids::PrincipalId;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, LimitKind, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Adds a credential other than a token to a principal. Tokens have their own command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AddCredential {
    /// The principal that gets the credential.
    #[n(0)]
    pub principal: PrincipalId,
    /// The credential to add.
    #[n(1)]
    pub credential: Credential,
}

impl CommandRules for AddCredential {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("AddCredential", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        // A signing key is the second factor that a token thief lacks, so adding one is subject to approval. Adding a
        // login credential for oneself grants no new privilege.
        if self.is_signing_key() && acceptance::is_required(&step.read()) {
            return PrivilegeImpact::Policy(Scope::Cluster);
        }
        match self.principal == step.principal {
            true => PrivilegeImpact::Nothing,
            false => PrivilegeImpact::As(Subject::Principal(self.principal)),
        }
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("principal", self.principal)
    }

    fn issues_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut owner = principals::find(step.state, self.principal)?;
        let id = self.credential.id();
        if let Credential::Subject { issuer, .. } = &self.credential
            && step.read().issuer(issuer).is_none()
        {
            return Err(Refusal::NotFound { what: ObjectKind::Issuer });
        }
        if step.read().owner_of(&id).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Credential });
        }
        LimitKind::CertificateBytes.check(id.len(), limits::CERTIFICATE_URI_BYTES)?;
        let inherited = acceptance::inherited(step, who, &owner).filter(|_| !self.is_signing_key());
        let credentials = owner.credentials.get_or_insert_default();
        LimitKind::Credentials.check(credentials.len() + 1, limits::CREDENTIALS_PER_PRINCIPAL)?;
        let credential = self.credential.clone();
        credentials.push(CredentialRecord { credential, since: step.index, inherited });
        step.state.put_principal(&owner);
        Ok(Effect::Principal(self.principal))
    }
}

impl AddCredential {
    fn is_signing_key(&self) -> bool {
        matches!(self.credential, Credential::SigningKey(_))
    }
}
