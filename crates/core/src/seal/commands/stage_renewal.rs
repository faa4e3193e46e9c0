//! Staging the new keys of a renewal (a rekey or wrapping-key rotation).

use super::StageRenewal;
use crate::machine::prelude::*;
use crate::seal::facts;
use crate::seal::model::SealRecord;
use crate::seal::renewal_model::{NextRootKeyMetadata, NextWrappingKey, RenewalPhase};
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
        seal::complete(step, &mut seal, &self.indexes)?;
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

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                ceremony: record.fact(facts::COLLECTION, ceremony),
                renewal: record.since(1, facts::CEREMONY, renewal),
                epoch: if let Some(epoch) = epoch {
                    declare_root_key(record, epoch);
                },
                key: declare_next_key(record, key),
                indexes: record.list(facts::SHARES_USED, indexes),
                signatures: record.exempt(signatures, facts::SHARE_PROOF),
            } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Reported
    }
}

fn declare_root_key(record: &mut Declaration, next: &NextRootKeyMetadata) {
    decide!(
        NextRootKeyMetadata {
            epoch: record.fact(facts::NEW_EPOCH, epoch),
            commitments: record.digest("commitments_sha256", commitments.as_flattened()),
            check_value: record.secret(check_value),
            wrapping_keys: record.secret(wrapping_keys),
        } = next
    );
}

fn declare_next_key(record: &mut Declaration, next: &NextWrappingKey) {
    decide!(
        NextWrappingKey {
            wrapped: {
                record.fact("wrapping_generation", &wrapped.generation);
                record.secret(wrapped);
            },
            command_key: command_key.declare(record),
        } = next
    );
}
