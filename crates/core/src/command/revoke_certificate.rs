//! Revoking a certificate.

use crate::access::Authenticated;
use crate::grant::Scope;
use crate::limits;
use crate::member::RevokedCertificate;
use crate::outcome::{Bounded, Effect, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Revokes a certificate, so that it no longer authenticates any node, principal or operator.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeCertificate {
    /// The certificate to revoke.
    #[n(0)]
    pub certificate: RevokedCertificate,
}

impl Rules for RevokeCertificate {
    fn about(&self) -> About {
        About::of_place("RevokeCertificate", Action::ManageMembers, Scope::Cluster)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        let (mut members, now_ms) = (step.read().members(), step.time.unscaled_ms);
        let new = &self.certificate;
        members.revoked.retain(|it| it.over_ms > now_ms && it.sha256 != new.sha256);
        Bounded::Revoked.check(members.revoked.len() + 1, limits::REVOKED_CERTIFICATES)?;
        members.revoked.push(new.clone());
        step.state.put_members(&members);
        Ok(Effect::Certificate)
    }
}
