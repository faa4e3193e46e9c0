//! Custodian actions that are signed with a share without revealing it: drills and decisions in ceremonies.

use super::{CustodianIntent, ProveShare, ShareProofChallenge};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{CeremonyId, KeyspaceId};
use crate::machine::outcome::CeremonyProblem;
use crate::machine::prelude::*;
use crate::mutants::Mutant;
use crate::restore::release;
use crate::seal::model::{SealRecord, ShareDrillRecord};
use crate::seal::recovery_model::RecoveryGoal;
use crate::seal::renewal_model::{Renewal, RenewalPhase};
use crate::seal::{self, custodian_recovery, facts, renewal};
use crate::{feature_levels, limits};

impl CustodianIntent {
    /// Returns the intent's name, which is signed and audited, and the id of its ceremony.
    fn parts(&self) -> (CommandName, CeremonyId) {
        match *self {
            Self::Cancel(id) => (CommandName::CancelCeremony, id),
            Self::NewShare(id) => (CommandName::ProveNewShare, id),
            Self::StartRecovery(goal) => (CommandName::StartRecovery, goal.id()),
            Self::Appoint(ref appointment) => (CommandName::StartRecovery, appointment.id()),
            Self::Recover(id) => (CommandName::SignRecovery, id),
            Self::ReleaseHold(id) => (CommandName::SignHoldRelease, id),
            Self::StopRecovery(id) => (CommandName::ObjectToRecovery, id),
            Self::EnableAutoUnseal(ref device) => (CommandName::SignAutoUnseal, device.id()),
            Self::Acknowledge(ref name) => {
                let id = CanonicalHasher::new("conclave custodian v1").text(name).id();
                (CommandName::AcknowledgeShare, CeremonyId(id))
            }
        }
    }

    fn declare(&self, record: &mut Declaration) {
        match self {
            Self::Cancel(id)
            | Self::NewShare(id)
            | Self::Recover(id)
            | Self::StopRecovery(id)
            | Self::ReleaseHold(id) => {
                record.since(1, facts::CEREMONY, id);
            }
            Self::StartRecovery(goal) => {
                record.since(1, facts::CEREMONY, &goal.id());
                goal.declare(record);
            }
            Self::Appoint(appointment) => {
                record.since(1, facts::CEREMONY, &appointment.id());
                appointment.declare(record);
            }
            Self::EnableAutoUnseal(device) if device.check().is_ok() => {
                record.since(1, "device", &format_args!("{device}"));
                record.fact(facts::CEREMONY, &device.id());
            }
            Self::EnableAutoUnseal(device) => record.since(1, facts::CEREMONY, &device.id()),
            Self::Acknowledge(name) => record.fact(facts::DECLARED_NAME, name),
        }
    }
}

impl ShareProofChallenge {
    /// Encodes the challenge for the wire.
    pub fn to_bytes(&self) -> [u8; 40] {
        let mut bytes = [0; 40];
        bytes[..8].copy_from_slice(&self.at_ms.to_be_bytes());
        bytes[8..].copy_from_slice(&self.secret);
        bytes
    }

    /// Decodes the output of `to_bytes`; `None` if the length is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (at_ms, secret) = bytes.split_first_chunk()?;
        let (at_ms, secret) = (u64::from_be_bytes(*at_ms), secret.try_into().ok()?);
        Some(Self { at_ms, secret })
    }
}

impl ProveShare {
    /// The message that the share signs.
    pub fn message(&self, keyspace: KeyspaceId) -> Vec<u8> {
        let mut form = CanonicalHasher::new("conclave drill v1");
        form.bytes(keyspace.bytes()).number(self.epoch.into()).number(self.index.into());
        form.number(self.challenge.at_ms).bytes(&self.challenge.secret);
        if let Some((name, id)) = self
            .intent
            .as_ref()
            .map(CustodianIntent::parts)
            .filter(|_| !Mutant::IntentUnsigned.active())
        {
            form.text(name.as_str()).bytes(id.bytes());
        }
        form.finish().to_vec()
    }

    /// Verifies the signature against the share's commitment. A pending rekey's new share may only confirm its receipt.
    ///
    /// # Errors
    /// The share belongs to the wrong epoch, or [`Refusal::NotProven`].
    pub fn check_signature(&self, seal: &SealRecord) -> Result<(), Refusal> {
        let next = seal.renewal.as_ref().and_then(Renewal::next_epoch);
        let commitments = match (&self.intent, next.filter(|next| next.epoch == self.epoch)) {
            (Some(CustodianIntent::NewShare(_)), Some(next)) => &next.commitments,
            (Some(CustodianIntent::NewShare(_)), None) => {
                return Err(CeremonyProblem::NoNewShare.into());
            }
            (_, Some(_)) => return Err(CeremonyProblem::NotValidYet.into()),
            _ if self.epoch == seal.epoch => &seal.commitments,
            _ => return Err(Refusal::OldEpoch { given: self.epoch, current: seal.epoch }),
        };
        seal::check_signature(
            commitments,
            self.index,
            &self.message(seal.keyspace),
            Some(&self.signature),
        )
    }

    /// Whether the challenge is recent and newer than the share's last proof, which prevents replay.
    pub fn is_fresh(&self, seal: &SealRecord, now_ms: u64) -> bool {
        let asked_ms = self.challenge.at_ms;
        let proven_ms = seal.proven_ms().nth(usize::from(self.index).wrapping_sub(1)).flatten();
        let is_in_time =
            (asked_ms..=asked_ms.saturating_add(limits::CHALLENGE_MS)).contains(&now_ms);
        is_in_time && (self.epoch != seal.epoch || proven_ms < Some(asked_ms))
    }

    /// Names the holder of the share, whose signature must have been verified.
    fn custodian_facts(&self, seal: &SealRecord) -> AuditFacts {
        let plan = seal.renewal.as_ref().and_then(|renewal| renewal.shares.as_ref());
        match plan.filter(|_| self.epoch != seal.epoch) {
            Some(plan) => facts::of_custodian(&plan.holders(), self.index),
            None => facts::of_custodian(seal.holders(), self.index),
        }
    }
}

impl CommandRules for ProveShare {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_custodian(
            self.intent.as_ref().map_or(CommandName::ProveShare, |intent| intent.parts().0),
        )
    }

    fn since(&self) -> u32 {
        match &self.intent {
            Some(CustodianIntent::ReleaseHold(_)) => feature_levels::SAFE_DEFAULTS,
            Some(CustodianIntent::Appoint(appointment)) => appointment.since(),
            _ => 1,
        }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        self.check_signature(&seal)?;
        let (now_ms, index) = (step.time.unscaled_ms, self.index);
        if !self.is_fresh(&seal, now_ms) {
            return Err(Refusal::CeremonyOver);
        }
        facts::record_results(step, self.custodian_facts(&seal));

        if self.epoch == seal.epoch {
            seal.drills
                .get_or_insert(ShareDrillRecord::since(now_ms))
                .last_ms
                .insert(index, now_ms);
        }
        match self.intent {
            None => {}
            Some(CustodianIntent::Acknowledge(ref name)) => {
                acknowledge(step, &mut seal, name, index)?
            }
            Some(CustodianIntent::Cancel(id)) => cancel(step, &mut seal, id, index)?,
            Some(CustodianIntent::NewShare(id)) => count_new_share(step, &mut seal, id, index)?,
            Some(CustodianIntent::StartRecovery(goal)) => {
                custodian_recovery::start(step, &mut seal, goal, None, index)?
            }
            Some(CustodianIntent::Appoint(ref appointment)) => {
                appointment.check(step, who)?;
                let goal = RecoveryGoal::Appointment(appointment.id());
                custodian_recovery::start(step, &mut seal, goal, Some(appointment), index)?
            }
            Some(CustodianIntent::Recover(id)) => {
                custodian_recovery::sign(step, &mut seal, id, index)?
            }
            Some(CustodianIntent::StopRecovery(id)) => {
                custodian_recovery::object(step, &mut seal, id, index)?
            }
            Some(CustodianIntent::ReleaseHold(id)) => {
                release::vote_for_release(step, &mut seal, id, index)?
            }
            Some(CustodianIntent::EnableAutoUnseal(ref device)) => {
                super::auto_unseal::vote(step, &mut seal, device, index)?
            }
        }
        step.state.put_seal(&seal);
        Ok(Effect::ShareProven { at_ms: now_ms })
    }

    fn declare(&self, record: &mut Declaration) {
        let share_since = if self.intent.is_some() { 1 } else { feature_levels::COMPLETE_RECORDS };

        decide!(
            Self {
                epoch: record.fact(facts::EPOCH, epoch),
                index: record.since(share_since, facts::SHARE, index),
                challenge: record.exempt(challenge, facts::SHARE_PROOF),
                signature: record.exempt(signature, facts::SHARE_PROOF),
                intent: if let Some(intent) = intent {
                    intent.declare(record);
                },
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

fn acknowledge(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    name: &str,
    index: u8,
) -> Result<(), Refusal> {
    seal.admit(index)?;
    let holders = seal.holders.get_or_insert_default();
    let previous = holders.acknowledge(index, name)?;

    let about = facts::of_custodian(holders, index).and_some(facts::PREVIOUS_CUSTODIAN, previous);
    facts::record_results(step, holders.repeated().add_to(about, seal.threshold));
    Ok(())
}

fn cancel(
    step: &ApplyContext,
    seal: &mut SealRecord,
    id: CeremonyId,
    index: u8,
) -> Result<(), Refusal> {
    if seal.ceremony.take_if(|ceremony| ceremony.id == id && ceremony.renewal.is_none()).is_none() {
        seal.open_renewal(id, step.time.rights_ms())?;
        seal.admit(index)?;
        seal.end_renewal();
    }
    let now_ms = step.time.unscaled_ms;
    let cancels =
        seal.drills.get_or_insert(ShareDrillRecord::since(now_ms)).cancels.get_or_insert_default();
    cancels.retain(|(_, at_ms)| now_ms < at_ms.saturating_add(limits::DAY_MS));
    if cancels.iter().filter(|(by, _)| *by == index).count() >= limits::CANCELS_PER_DAY {
        return Err(CeremonyProblem::CancelsTooOften.into());
    }
    cancels.push((index, now_ms));
    // Share signatures cover these times, so changing one prevents a replay from reopening the ceremony.
    if let Some(proven_ms) = seal.last_proven_ms.get_mut(usize::from(index).wrapping_sub(1)) {
        *proven_ms = Some(now_ms);
    }
    Ok(())
}

fn count_new_share(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    id: CeremonyId,
    index: u8,
) -> Result<(), Refusal> {
    let Renewal {
        shares: Some(plan), stage: RenewalPhase::Proving { epoch, key, mut proven }, ..
    } = seal.open_renewal(id, step.time.rights_ms())?.clone()
    else {
        return Err(CeremonyProblem::NoNewShare.into());
    };
    let needed = if Mutant::SwitchesEarly.active() { plan.threshold } else { plan.shares };
    let is_last = seal::count(&mut proven, index, needed)?;
    seal.enter(RenewalPhase::Proving { epoch, key, proven }, step.time.unscaled_ms);
    if is_last { renewal::switch(step, seal) } else { Ok(()) }
}
