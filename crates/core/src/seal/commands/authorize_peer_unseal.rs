//! Readmission (peer-assisted unseal): a restarted member receives the wrapping keys from a peer.

use super::ReadmitMember;
use crate::machine::outcome::ReadmissionRefusal;
use crate::machine::prelude::*;
use crate::seal;

impl CommandRules for ReadmitMember {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::ReadmitMember)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        if seal::confirmed(step.state)?.generation != self.seal_generation {
            return Err(Refusal::NotReadmitted { why: ReadmissionRefusal::SealedSince });
        }
        let mut members = step.read().members();
        members.readmit(self, step.time.unscaled_ms)?;
        step.state.put_members(&members);
        Ok(Effect::Readmitted { member: self.member })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                member: record.fact("member", member),
                start: record.fact("start", start),
                by: record.fact("from_member", by),
                seal_generation: record.fact("seal_generation", seal_generation),
                key: record.fact("handover_key", key),
                per_day: record.fact("per_day", per_day),
            } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
