//! Adding a credential to a principal.

use super::AddCredential;
use crate::access::credentials::{Credential, CredentialRecord};
use crate::access::grant::Subject;
use crate::access::services;
use crate::access::{principal_helpers, shared_logins, subject_patterns};
use crate::approvals::description::format_values::quoted;
use crate::approvals::signing::SigningKey;
use crate::approvals::{PrivilegeImpact, accepted_approvers, needs_acceptance};
use crate::machine::prelude::*;
use crate::state::State;
use crate::{feature_levels, limits};

impl CommandRules for AddCredential {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::AddCredential, Action::ManagePrincipals, Scope::Cluster)
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, Some(self.principal))
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        // A signing key is the second factor that a token thief lacks, so adding one is subject to approval. Adding a
        // login credential for oneself grants no new privilege.
        if self.is_signing_key() && needs_acceptance(&step.read()) {
            return PrivilegeImpact::Policy(Scope::Cluster);
        }
        match self.principal == step.principal {
            true => PrivilegeImpact::Nothing,
            false => PrivilegeImpact::As(Subject::Principal(self.principal)),
        }
    }

    fn since(&self) -> u32 {
        self.credential.signing_key().map_or(1, SigningKey::since)
    }

    fn issues_credentials(&self) -> bool {
        true
    }

    fn widens_rights(&self, step: &ApplyContext) -> bool {
        // Even on oneself, a JWT subject brings the groups that its issuer asserts.
        self.principal != step.principal || self.credential.issuer().is_some()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        shared_logins::check_new_credential(&step.read(), who, self.principal)?;
        let mut owner = principal_helpers::find(step.state, self.principal)?;
        services::check_credential(&step.read(), &owner, &self.credential)?;
        let id = self.credential.id();
        if let Some(issuer) = self.credential.issuer()
            && step.read().issuer(issuer).is_none()
        {
            return Err(Refusal::NotFound { what: ObjectKind::Issuer });
        }
        let is_taken = match self.credential.signing_key() {
            Some(key) => step.read().registered_form(key).is_some(),
            None => step.read().owner_of(&id).is_some(),
        };
        if is_taken {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Credential });
        }
        LimitKind::CertificateBytes.check(id.len(), limits::CERTIFICATE_URI_BYTES)?;
        subject_patterns::check_new(&step.read(), self.principal, &self.credential)?;
        let inherited =
            accepted_approvers::inherited(step, who, &owner).filter(|_| !self.is_signing_key());
        let credentials = owner.credentials.get_or_insert_default();
        LimitKind::Credentials.check(credentials.len() + 1, limits::CREDENTIALS_PER_PRINCIPAL)?;
        let credential = self.credential.clone();
        credentials.push(CredentialRecord { credential, since: step.index, inherited, pin: None });
        step.state.put_principal(&owner);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                principal: record.since(1, "principal", principal),
                credential: record.since(
                    feature_levels::CREDENTIALS_AUDITED,
                    "credential",
                    &credential.id()
                )
            } = self
        );

        record.text(&|words| {
            let matches = match credential {
                Credential::SubjectPattern { .. } => {
                    ", which accepts every subject that matches it,"
                }
                _ => "",
            };
            let credential = quoted(&credential.id());
            format!("add the credential {credential}{matches} to {}", words.principal(principal))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

impl AddCredential {
    fn is_signing_key(&self) -> bool {
        matches!(self.credential, Credential::SigningKey(_))
    }
}
