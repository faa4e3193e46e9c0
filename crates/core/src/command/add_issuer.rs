//! Trusting a JWT issuer.

use crate::access::Authenticated;
use crate::approvals::{Stake, acceptance};
use crate::facts::Facts;
use crate::grant::Scope;
use crate::issuers::IssuerRecord;
use crate::limits;
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Adds an issuer of JWTs, or replaces the one with this name.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AddIssuer {
    /// The issuer.
    #[n(0)]
    pub issuer: IssuerRecord,
}

impl Rules for AddIssuer {
    fn about(&self) -> About {
        About::of_place("AddIssuer", Action::ManagePrincipals, Scope::Cluster)
    }

    fn stake(&self, _: &Step<'_, '_>) -> Stake {
        // An issuer can authenticate as any principal that has, or later gets, a login with it.
        Stake::Policy(Scope::Cluster)
    }

    fn facts(&self) -> Facts {
        Facts::one("issuer", &self.issuer.name)
    }

    fn gives_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let issuer = &self.issuer;
        // The name precedes a colon in credential ids, and credentials outlive their issuer.
        let had_it = step.read().issuer_ever(&issuer.name);
        let is_anothers = had_it.as_ref().is_some_and(|former| former.url != issuer.url);
        if issuer.name.contains(':') || is_anothers {
            return Err(Refusal::IssuerName);
        }
        Bounded::NameBytes.check(issuer.name.len(), limits::NAME_BYTES)?;
        let texts = issuer.url.len().max(issuer.audience.len());
        Bounded::CertificateBytes.check(texts, limits::CERTIFICATE_URI_BYTES)?;
        let keys = issuer.keys.as_ref().map_or(0, String::len);
        Bounded::IssuerKeysBytes.check(keys, limits::ISSUER_KEYS_BYTES)?;
        let mut others = step.read().issuers();
        others.retain(|other| other.name != issuer.name);
        Bounded::Issuers.check(others.len() + 1, limits::ISSUERS)?;
        // With one issuer under two names, the same person could be two principals unnoticed.
        if others.iter().any(|other| other.url == issuer.url) {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Issuer });
        }
        let with = |changed_at| IssuerRecord { changed_at, ..issuer.clone() };
        // Resubmitting the same settings must not invalidate the acceptance of approvers.
        let unchanged = had_it.filter(|former| *former == with(former.changed_at));
        let now = acceptance::is_required(&step.read()).then_some(step.index);
        step.state.put_issuer(&unchanged.unwrap_or_else(|| with(now)));
        Ok(Effect::Issuer)
    }
}
