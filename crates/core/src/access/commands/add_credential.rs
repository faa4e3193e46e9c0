//! Adding a credential to a principal.

use super::AddCredential;
use crate::access::credentials::{Credential, CredentialRecord};
use crate::access::grant::Subject;
use crate::access::principal_helpers;
use crate::approvals::{PrivilegeImpact, accepted_approvers};
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for AddCredential {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("AddCredential", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        // A signing key is the second factor that a token thief lacks, so adding one is subject to approval. Adding a
        // login credential for oneself grants no new privilege.
        if self.is_signing_key() && accepted_approvers::is_required(&step.read()) {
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

    fn widens_rights(&self, step: &ApplyContext) -> bool {
        // Even on oneself, a JWT subject brings the groups that its issuer asserts.
        self.principal != step.principal || matches!(self.credential, Credential::Subject { .. })
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut owner = principal_helpers::find(step.state, self.principal)?;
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
        let inherited =
            accepted_approvers::inherited(step, who, &owner).filter(|_| !self.is_signing_key());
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
