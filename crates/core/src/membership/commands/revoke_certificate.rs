//! Revoking a certificate.

use super::RevokeCertificate;
use crate::limits;
use crate::machine::prelude::*;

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
