//! Trusting a JWT issuer.

use super::AddIssuer;
use crate::access::issuers::IssuerRecord;
use crate::approvals::{PrivilegeImpact, accepted_approvers};
use crate::machine::prelude::*;
use crate::{limits, seal};

impl CommandRules for AddIssuer {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("AddIssuer", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        // An issuer can authenticate as any principal that has, or later gets, a login with it.
        PrivilegeImpact::Policy(Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("issuer", &self.issuer.name)
    }

    fn issues_credentials(&self) -> bool {
        true
    }

    fn widens_rights(&self, _: &ApplyContext) -> bool {
        true
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let issuer = &self.issuer;
        // The name precedes a colon in credential ids, and credentials outlive their issuer.
        let had_it = step.read().issuer_including_removed(&issuer.name);
        let is_anothers = had_it.as_ref().is_some_and(|former| former.url != issuer.url);
        if issuer.name.contains(':') || is_anothers {
            return Err(Refusal::IssuerName);
        }
        LimitKind::NameBytes.check(issuer.name.len(), limits::NAME_BYTES)?;
        let texts = issuer.url.len().max(issuer.audience.len());
        LimitKind::CertificateBytes.check(texts, limits::CERTIFICATE_URI_BYTES)?;
        let keys = issuer.keys.as_ref().map_or(0, String::len);
        LimitKind::IssuerKeysBytes.check(keys, limits::ISSUER_KEYS_BYTES)?;
        let mut others = step.read().issuers();
        others.retain(|other| other.name != issuer.name);
        LimitKind::Issuers.check(others.len() + 1, limits::ISSUERS)?;
        // With one issuer under two names, the same person could be two principals unnoticed.
        if others.iter().any(|other| other.url == issuer.url) {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Issuer });
        }
        let with = |changed_at| IssuerRecord { changed_at, ..issuer.clone() };
        // Resubmitting the same settings must not invalidate the acceptance of approvers.
        let unchanged = had_it.filter(|former| *former == with(former.changed_at));
        let now = accepted_approvers::is_required(&step.read()).then_some(step.index);
        step.state.put_issuer(&unchanged.unwrap_or_else(|| with(now)));
        Ok(Effect::Issuer)
    }
}
