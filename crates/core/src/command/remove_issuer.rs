//! Removing a trusted JWT issuer.

use crate::access::Authenticated;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::issuers::IssuerRecord;
use crate::outcome::{Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Removes a JWT issuer. Its JWTs are no longer accepted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemoveIssuer {
    /// The name of the issuer.
    #[n(0)]
    pub name: String,
}

impl Rules for RemoveIssuer {
    fn about(&self) -> About {
        About::of_place("RemoveIssuer", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> Facts {
        Facts::one("issuer", &self.name)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        let issuer = step.read().issuer(&self.name);
        let issuer = issuer.ok_or(Refusal::NotFound { what: ObjectKind::Issuer })?;
        step.state.put_issuer(&IssuerRecord { keys: None, removed: true, ..issuer });
        Ok(Effect::Issuer)
    }
}
