//! Adding a credential to a principal.

use crate::access::Authenticated;
use crate::approvals::{Stake, acceptance};
use crate::credentials::{Credential, CredentialRecord};
use crate::facts::Facts;
use crate::grant::{Scope, Subject};
use crate::ids::PrincipalId;
use crate::limits;
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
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

impl Rules for AddCredential {
    fn about(&self) -> About {
        About::of_place("AddCredential", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, step: &Step<'_, '_>) -> Stake {
        // A signing key is the second factor that a token thief lacks, so adding one is subject to approval. Adding a
        // login credential for oneself grants no new privilege.
        if self.is_signing_key() && acceptance::is_required(&step.read()) {
            return Stake::Policy(Scope::Cluster);
        }
        match self.principal == step.principal {
            true => Stake::Nothing,
            false => Stake::As(Subject::Principal(self.principal)),
        }
    }

    fn facts(&self) -> Facts {
        Facts::one("principal", self.principal)
    }

    fn gives_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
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
        Bounded::CertificateBytes.check(id.len(), limits::CERTIFICATE_URI_BYTES)?;
        let inherited = acceptance::inherited(step, who, &owner).filter(|_| !self.is_signing_key());
        let credentials = owner.credentials.get_or_insert_default();
        Bounded::Credentials.check(credentials.len() + 1, limits::CREDENTIALS_PER_PRINCIPAL)?;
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
