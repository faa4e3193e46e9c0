//! The automatic steps of a renewal (a rekey or wrapping-key rotation).

use crate::access::Authenticated;
use crate::audit::facts::AuditFacts;
use crate::ids::CeremonyId;
use crate::keys::wrapped::WrappedMaterial;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::seal;
use crate::seal::model::SealRecord;
use crate::seal::renewal_model::{NextWrappingKey, RenewalPhase, RewrapState};
use crate::seal::rewrap::{self, RewrapCursor, WrappedRecordKind};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// Advances a rekey or wrapping-key rotation. Any unsealed node may propose a step; duplicates are superseded.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdvanceRenewal {
    /// The id of the renewal.
    #[n(0)]
    pub renewal: CeremonyId,
    /// The step to take.
    #[n(1)]
    pub by: RenewalStep,
}

/// A step of a rekey or wrapping-key rotation that needs no custodian.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RenewalStep {
    /// Discards the staged keys because the custodians did not finish in time.
    #[n(0)]
    Expire,
    /// Activates the new wrapping key and the command-signing key that comes with it.
    #[n(1)]
    UseKey,
    /// Rewraps one page of records under the new wrapping key.
    #[n(2)]
    Rewrap {
        /// Where the page begins.
        #[n(0)]
        from: RewrapCursor,
        /// The page's rewrapped secrets, indexed by record key.
        #[n(1)]
        wrapped: BTreeMap<ByteVec, WrappedMaterial>,
    },
    /// Removes the old wrapping key, which no record needs any more.
    #[n(3)]
    RetireKey,
}

impl CommandRules for AdvanceRenewal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(match self.by {
            RenewalStep::Expire => "ExpireRenewal",
            RenewalStep::UseKey => "UseWrappingKey",
            RenewalStep::Rewrap { .. } => "RewrapSecrets",
            RenewalStep::RetireKey => "RetireWrappingKey",
        })
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("ceremony", self.renewal)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        let running = seal.renewal.clone().filter(|it| it.id == self.renewal);
        let (generation, mut effect) = (seal.wrapping_generation(), Effect::Ceremony(self.renewal));
        match (&self.by, running.ok_or(Refusal::Superseded)?.stage) {
            (RenewalStep::Expire, _) if seal.renewal_at(step.time.rights_ms()).is_none() => {
                seal.end_renewal()
            }
            (RenewalStep::UseKey, RenewalPhase::Distributing(key)) => {
                use_key(step, &mut seal, key)?
            }
            (RenewalStep::Rewrap { from, wrapped }, RenewalPhase::Rewrapping(mut rewrap))
                if rewrap.cursor.as_ref() == Some(from) =>
            {
                rewrap_page(step, &mut rewrap, generation, from, wrapped)?;
                seal.enter(RenewalPhase::Rewrapping(rewrap), step.time.unscaled_ms);
                // Audit only the start and end of the rewrap, not each page.
                effect = Effect::Ticked { keys: 0, lapsed: 0 };
            }
            (
                RenewalStep::RetireKey,
                RenewalPhase::Rewrapping(RewrapState { cursor: None, .. }),
            ) => {
                seal.wrapping_keys.retain(|key| key.generation == generation);
                seal.end_renewal();
            }
            _ => return Err(Refusal::Superseded),
        }
        step.state.put_seal(&seal);
        Ok(effect)
    }
}

fn use_key(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    key: NextWrappingKey,
) -> Result<(), Refusal> {
    let public = key.command_key.public;
    let former_command_key =
        seal.command_key.replace(key.command_key).ok_or(Refusal::Superseded)?;
    step.machine.command_key = Some(public);
    seal.wrapping_keys.push(key.wrapped);
    let state = step.read();
    let total = state.instances().iter().flat_map(|it| state.counts(it.id).versions).sum();
    let rewrap =
        RewrapState { former_command_key, cursor: Some(RewrapCursor::default()), done: 0, total };
    seal.enter(RenewalPhase::Rewrapping(rewrap), step.time.unscaled_ms);
    Ok(())
}

/// Stores a rewrapped page. The cursor passes only records that no longer need the old key. Erased secrets stay erased.
fn rewrap_page(
    step: &mut ApplyContext,
    rewrap: &mut RewrapState,
    generation: u32,
    from: &RewrapCursor,
    wrapped: &BTreeMap<ByteVec, WrappedMaterial>,
) -> Result<(), Refusal> {
    let (page, next) = rewrap::page(&step.read(), from);
    if from.among == WrappedRecordKind::Versions {
        rewrap.done += page.len() as u64;
    }
    let mut changes = Vec::new();
    for holder in page.into_iter().filter(|it| it.stale(&step.read(), generation).is_some()) {
        let new = wrapped
            .get(&ByteVec::from(holder.key.clone()))
            .filter(|new| new.generation == generation);
        changes.push((holder, new.ok_or(Refusal::Superseded)?));
    }
    for (holder, new) in changes {
        holder.put(step, new.clone());
    }
    rewrap.cursor = next;
    Ok(())
}
