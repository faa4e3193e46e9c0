//! The start of a rekey, or of a rotation of the wrapping key.

use super::StartRenewal;
use crate::approvals::description::format_values;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::CeremonyId;
use crate::keys::history::EventKind;
use crate::machine::outcome::CeremonyProblem;
use crate::machine::prelude::*;
use crate::seal::renewal_model::{RekeyParams, Renewal, RenewalPhase};
use crate::{codec, limits, seal};

impl CommandRules for StartRenewal {
    fn about(&self) -> CommandSpec {
        let name =
            if self.shares.is_some() { CommandName::Rekey } else { CommandName::RotateWrappingKey };
        CommandSpec::of_place(name, Action::Seal, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        let facts = |plan: &RekeyParams| {
            AuditFacts::one("shares", plan.shares).and("threshold", plan.threshold)
        };
        self.shares.as_ref().map(facts).unwrap_or_default()
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        if seal.command_key.is_none() {
            return Err(CeremonyProblem::NoCommandKey.into());
        }
        if seal.renewal_at(step.time.rights_ms()).is_some() {
            return Err(CeremonyProblem::RenewalRuns.into());
        }
        if let Some(plan) = &self.shares {
            seal::check_plan(plan.shares.into(), plan.threshold)?;
            LimitKind::Shares.check(plan.recipients.len(), plan.shares.into())?;
        }
        let (moved_ms, expires_at_ms) =
            (step.time.unscaled_ms, step.access_expiry_ms(limits::RENEWAL_MS)?);
        let mut form = CanonicalHasher::new("conclave renewal id v1");
        form.bytes(seal.keyspace.bytes()).number(step.index).number(moved_ms);
        let id = CeremonyId(form.optional(self.shares.as_ref().map(codec::encode).as_deref()).id());
        let (by, shares, stage) = (step.principal, self.shares.clone(), RenewalPhase::Collecting);
        seal.end_renewal();
        seal.renewal = Some(Renewal { id, by, shares, expires_at_ms, moved_ms, stage });
        step.state.put_seal(&seal);
        if self.shares.is_some() {
            step.announce(None, EventKind::Rekey { epoch: None });
        }
        Ok(Effect::Ceremony(id))
    }

    fn describe(&self, _: &CommandDescriber) -> String {
        let Self { shares } = self;
        match shares {
            Some(shares) => format_values::rekey(shares),
            None => "start a wrapping key rotation".to_owned(),
        }
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        self.shares.is_some().then(|| {
            "Once the new shares are verified, the current shares can never unseal this cluster again."
                .to_owned()
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Voided
    }
}
