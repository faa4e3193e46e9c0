//! Trimming a key's oldest versions.

use super::TrimKey;
use super::request_deletion::unprotected;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{decide, on_key};
use crate::machine::outcome::TransitProblem;
use crate::machine::prelude::*;

impl CommandRules for TrimKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("TrimKey", Action::DeleteKey, self.key)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("version", self.min_available_version)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
            let (mut settings, version) = (key.transit(), self.min_available_version);
            let limit = settings.min_encryption_version.min(settings.min_decryption_version.max(1));
            if version > limit.min(key.primary_version) && version > settings.min_available_version
            {
                return Err(Refusal::Transit(TransitProblem::TrimsUsable));
            }
            if version < settings.erased_below {
                return Err(Refusal::Transit(TransitProblem::Erased));
            }
            if version <= settings.erased_below.max(1) {
                settings.trimmed_at_ms = None;
            } else if version > settings.min_available_version {
                unprotected(key, true)?;
                let registrations = step.read().registrations(key.id).into_iter();
                if let registrations @ 1.. =
                    registrations.map(|it| u32::from(it.version < version)).sum()
                {
                    return Err(Refusal::Registered { registrations });
                }
                step.check_clock_confirmed()?;
                settings.trimmed_at_ms = Some(step.now_ms);
            }
            settings.min_available_version = version;
            key.transit = Some(settings);
            Ok(next)
        })
    }
}
