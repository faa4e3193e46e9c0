//! Revoking a certificate.

use super::RevokeCertificate;
use crate::codec::hex;
use crate::limits;
use crate::machine::prelude::*;
use crate::membership::RevokedCertificate;

impl CommandRules for RevokeCertificate {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::RevokeCertificate, Action::ManageMembers, Scope::Cluster)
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

    fn declare(&self, record: &mut Declaration) {
        let Self { certificate } = self;
        decide!(
            RevokedCertificate {
                sha256: record.fact("public_key_sha256", sha256),
                over_ms: record.fact(AuditFacts::UNTIL, over_ms)
            } = certificate
        );

        record.text(&|words| {
            let sha256 = hex(sha256);
            let until = words.names.time(*over_ms);
            format!("refuse certificates whose public key has SHA-256 {sha256} until {until}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        Some("A revoked certificate can never be reinstated.".to_owned())
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::RevokedCertificates])
    }
}
