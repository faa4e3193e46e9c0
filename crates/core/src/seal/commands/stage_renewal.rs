//! Staging the new keys of a renewal (a rekey or wrapping-key rotation).

use super::StageRenewal;
use crate::machine::prelude::*;
use crate::seal::model::SealRecord;
use crate::seal::renewal_model::RenewalPhase;
use crate::{codec, seal};
use std::collections::BTreeSet;

impl StageRenewal {
    /// The message that each share signs.
    pub fn message(&self, seal: &SealRecord) -> Vec<u8> {
        let mut form = seal::signed("conclave renewal v1", seal, self.ceremony);
        form.bytes(self.renewal.bytes()).bytes(&self.indexes).bytes(&codec::encode(&self.key));
        form.optional(self.epoch.as_ref().map(codec::encode).as_deref());
        form.finish().to_vec()
    }
}

impl CommandRules for StageRenewal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_custodian(CommandName::StageRenewal)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("ceremony", self.renewal)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        let running = seal.ceremony.as_ref().map(|it| (it.id, it.renewal));
        if running != Some((self.ceremony, Some(self.renewal))) {
            return Err(Refusal::CeremonyOver);
        }
        seal::check_signatures(&seal, &self.indexes, &self.message(&seal), &self.signatures)?;
        let plan = &seal.open_renewal(self.renewal, step.time.rights_ms())?.shares;
        let planned = plan.as_ref().map(|plan| (seal.next_epoch(), usize::from(plan.shares)));
        let dealt = self.epoch.as_ref().map(|next| (next.epoch, next.commitments.len()));
        if dealt != planned || self.key.wrapped.generation != seal.wrapping_generation() + 1 {
            return Err(Refusal::CeremonyOver);
        }
        seal::complete(&mut seal, &self.indexes, step.time.unscaled_ms)?;
        let key = self.key.clone();
        let stage = match self.epoch.clone() {
            None => RenewalPhase::Distributing(key),
            Some(epoch) => {
                seal.dealt_epoch = Some(epoch.epoch);
                RenewalPhase::Proving { epoch, key, proven: BTreeSet::new() }
            }
        };
        seal.enter(stage, step.time.unscaled_ms);
        step.state.put_seal(&seal);
        Ok(Effect::Ceremony(self.renewal))
    }

    fn describe(&self, words: &CommandDescriber) -> String {
        words.never_needs_approvals(self.about().name)
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Reported
    }
}
