//! Storing or removing the certificate chain of a key version.

use super::SetCertificate;
use crate::approvals::description::format_values::counted;
use crate::keys::certificates::CertificateChain;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;

impl CommandRules for SetCertificate {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::SetCertificate, Action::UpdateKey, self.key)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
            let found =
                step.read().version(key.id, self.version).filter(|it| it.material.is_some());
            let mut version = found.ok_or(Refusal::NotFound { what: ObjectKind::Version })?;
            if key.awaits_import.is_some() {
                return Err(Refusal::KeyKind { problem: KeyKindProblem::AwaitsImport });
            }
            if !key.algorithm.is_key_pair() {
                return Err(Refusal::KeyKind { problem: KeyKindProblem::Algorithm });
            }
            version.certificate = self.chain.as_ref().map(|chain| chain.validity);
            version.changed_at = step.index;
            step.state.put_version(key.id, &version);
            step.state.set_certificate_chain(key.id, self.version, self.chain.as_ref());
            Ok(next)
        })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.key(key),
                version: record.since(1, "version", version),
                chain: {
                    let fingerprint = chain.as_ref().map(CertificateChain::fingerprint);
                    record.since(1, "certificate_sha256", &fingerprint);
                    record.erasable("chain", chain.is_some());
                }
            } = self
        );

        record.text(&|words| {
            let holder = format!("version {version} of {}", words.key(key));
            match chain {
                Some(chain) => format!(
                    "store a chain of {} (SHA-256 of the first: {}) with {holder}",
                    counted(chain.certificates.len() as u64, "certificate"),
                    chain.fingerprint()
                ),
                None => format!("remove the certificate chain of {holder}"),
            }
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
