//! Helpers shared by the commands of a renewal (rekey or wrapping-key rotation). [`RenewalPhase`] lists the stages.

use super::model::{SealRecord, ShareDrillRecord};
use super::renewal_model::{Renewal, RenewalPhase};
use super::{custodian_recovery, facts};
use crate::audit::attributes::AuditFacts;
use crate::audit::{self, AuditRecordDraft};
use crate::ids::CeremonyId;
use crate::keys::history::EventKind;
use crate::machine::command_name::CommandName;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{CeremonyProblem, Refusal};

impl SealRecord {
    /// Returns the renewal with this id if it is still waiting for custodians.
    ///
    /// # Errors
    /// The renewal is not running, or the custodians have finished their part.
    pub fn open_renewal(&self, id: CeremonyId, now_ms: u64) -> Result<&Renewal, Refusal> {
        match self.renewal_at(now_ms).filter(|renewal| renewal.id == id) {
            Some(renewal) if renewal.waits_for_custodians() => Ok(renewal),
            Some(_) => Err(CeremonyProblem::CustodiansDone.into()),
            None => Err(CeremonyProblem::NotRunning.into()),
        }
    }

    /// Refuses a share that the renewal excludes.
    pub(crate) fn admit(&self, index: u8) -> Result<(), Refusal> {
        match self.renewal.as_ref().is_some_and(|renewal| renewal.excludes(index)) {
            true => Err(CeremonyProblem::Excluded.into()),
            false => Ok(()),
        }
    }

    /// Clears the renewal and its ceremony, so that the collector discards the shares submitted for it.
    pub(crate) fn end_renewal(&mut self) {
        self.renewal = None;
        self.ceremony.take_if(|ceremony| ceremony.renewal.is_some());
    }

    /// Moves the renewal to `stage` and records the time of this progress.
    pub(crate) fn enter(&mut self, stage: RenewalPhase, now_ms: u64) {
        if let Some(renewal) = &mut self.renewal {
            (renewal.stage, renewal.moved_ms) = (stage, now_ms);
        }
    }
}

/// Replaces the old shares with the rekey's new ones. One record changes, so a crash leaves exactly one set valid.
pub(crate) fn switch(step: &mut ApplyContext, seal: &mut SealRecord) -> Result<(), Refusal> {
    let Some(Renewal {
        id,
        shares: Some(plan),
        stage: RenewalPhase::Proving { epoch, key, proven },
        ..
    }) = seal.renewal.clone()
    else {
        return Err(CeremonyProblem::TooFewProofs.into());
    };
    if proven.len() < plan.threshold.into() {
        return Err(CeremonyProblem::TooFewProofs.into());
    }
    let now_ms = step.time.unscaled_ms;
    (seal.epoch, seal.threshold) = (epoch.epoch, plan.threshold);
    (seal.commitments, seal.check_value) = (epoch.commitments, epoch.check_value);
    seal.wrapping_keys = epoch.wrapping_keys;
    seal.holders = plan.holders().into_stored().filter(|_| step.has_complete_records());
    seal.last_proven_ms =
        (1..=plan.shares).map(|at| proven.contains(&at).then_some(now_ms)).collect();
    seal.drills = Some(ShareDrillRecord::since(now_ms));
    // Abort the ceremonies, recoveries and votes that the old shares started.
    seal.ceremony = None;
    custodian_recovery::stop(step, seal, |_| true);
    if let Some(auto_unseal) = &mut seal.auto_unseal {
        auto_unseal.votes.clear();
    }
    seal.enter(RenewalPhase::Distributing(key), now_ms);
    step.announce(None, EventKind::Rekey { epoch: Some(seal.epoch) });
    let (index, principal, request) = (step.index, step.principal, step.request);
    let draft = AuditRecordDraft {
        index,
        principal,
        action: CommandName::SwitchShares.as_str(),
        key: None,
        refused: None,
        request,
    };

    let about = match step.has_complete_records() {
        true => facts::of_share_set(seal)
            .and(facts::CEREMONY, id)
            .and(facts::SHARES_USED, facts::format_indexes(proven)),
        false => AuditFacts::one(facts::EPOCH, seal.epoch),
    };
    audit::append_with(step.state, step.machine, draft, None, about);
    Ok(())
}
