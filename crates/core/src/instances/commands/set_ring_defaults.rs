//! Setting the defaults of a key ring.

use super::SetRingDefaults;
use crate::approvals::description::format_values::{duration, list};
use crate::instances::model::{KeyDefaults, RingRecord};
use crate::keys::client_cache::MessageFormat;
use crate::keys::model::UsageLimit;
use crate::keys::rotation;
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;
use crate::{instances, limits};
use conclave_formats::{Algorithm, KeyKind};

impl CommandRules for SetRingDefaults {
    fn about(&self) -> CommandSpec {
        let ring = Scope::Ring(self.instance, self.ring);
        CommandSpec::of_place(CommandName::SetRingDefaults, Action::SetKeyPolicy, ring)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let Self { instance, ring, mut defaults } = *self;
        instances::find_open(step, instance)?;
        let record = step.read().ring(instance, ring);
        let record = record.ok_or(Refusal::NotFound { what: ObjectKind::Ring })?;

        let level = step.machine.feature_level();
        defaults.rotate_every_ms.map(|ms| rotation::check_period(ms, level)).transpose()?;
        defaults.max_cache_age_s = defaults.max_cache_age_s.map(|s| s.min(limits::MAX_CACHE_AGE_S));
        defaults.algorithm.map_or(Ok(()), |algorithm| self.check_fit(algorithm))?;

        step.state.put_ring(&RingRecord { defaults: Some(defaults), ..record });
        Ok(Effect::Ring { instance, ring })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                instance: record.fact(AuditFacts::INSTANCE, instance),
                ring: record.fact("ring", ring),
                defaults: defaults.declare(record)
            } = self
        );

        record.text(&|words| {
            let KeyDefaults { algorithm, rotate_every_ms, max_cache_age_s, message_format } = *defaults;
            let settings = [
                algorithm.map(|it| format!("algorithm {}", it.name())),
                rotate_every_ms.map(|ms| format!("rotation every {}", duration(ms))),
                max_cache_age_s.map(|s| {
                    let age = duration(1_000 * u64::from(s));
                    format!("local encryption, which is not audited for each message and goes on for {age} without contact to the cluster")
                }),
                message_format.map(|it| format!("message format {}", it.number())),
            ];
            let ring = words.scope(&Scope::Ring(*instance, *ring));
            let settings = list(settings.into_iter().flatten(), "no defaults");
            format!("give each new key in {ring}, without further approval: {settings}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        (self.defaults.message_format == Some(MessageFormat::Derived)).then(|| {
            "A client that has once cached a branch key of such a key can read and forge all its messages of format 2 with the \
             same key version and associated data, later ones too."
                .to_owned()
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::InstancePolicies])
    }
}

impl SetRingDefaults {
    /// Refuses settings that no key with the ring's own algorithm could get.
    fn check_fit(&self, algorithm: Algorithm) -> Result<(), Refusal> {
        let KeyDefaults { rotate_every_ms, max_cache_age_s, message_format, .. } = self.defaults;
        let is_local = max_cache_age_s.is_some() || message_format.is_some();
        // A rotation of a deterministic key makes searches miss rows, which the creator of each key must accept.
        let would_split_rows = algorithm == Algorithm::Aes256Siv && rotate_every_ms.is_some();
        // A secret is always exportable, which its creator must choose.
        let is_secret = algorithm == Algorithm::Secret;

        let problem = if (is_local && algorithm.spec().kind != KeyKind::Aead)
            || would_split_rows
            || is_secret
        {
            KeyKindProblem::Algorithm
        } else if max_cache_age_s.is_some() && UsageLimit::of(algorithm, 0, true, 0).is_some() {
            KeyKindProblem::CacheUnderLimit
        } else {
            return Ok(());
        };
        Err(Refusal::KeyKind { problem })
    }
}

impl KeyDefaults {
    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                algorithm: record.fact("algorithm", &algorithm.map(Algorithm::name)),
                rotate_every_ms: record.seconds(1, "rotate_every_s", *rotate_every_ms),
                max_cache_age_s: record.fact("max_cache_age_s", max_cache_age_s),
                message_format: record
                    .fact("message_format", &message_format.map(MessageFormat::number))
            } = self
        );
    }
}
