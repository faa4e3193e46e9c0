//! Revoking a certificate.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, LimitKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::membership::RevokedCertificate;
use minicbor::{Decode, Encode};

/// Revokes a certificate, so that it no longer authenticates any node, principal or operator.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeCertificate {
    /// The certificate to revoke.
    #[n(0)]
    pub certificate: RevokedCertificate,
}

impl CommandRules for RevokeCertificate {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("RevokeCertificate", Action::ManageMembers, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let (mut members, now_ms) = (step.read().members(), step.time.unscaled_ms);
        let new = &self.certificate;
        members.revoked.retain(|it| it.over_ms > now_ms && it.sha256 != new.sha256);
        LimitKind::Revoked.check(members.revoked.len() + 1, limits::REVOKED_CERTIFICATES)?;
        members.revoked.push(new.clone());
        step.state.put_members(&members);
        Ok(Effect::Certificate)
    }
}
