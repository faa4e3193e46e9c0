//! Custodian recovery of an Administrator, of approvers or of missing approvals. Callers must store the modified seal record.

use super::appointment::Appointment;
use super::model::SealRecord;
use super::recovery_facts::{self, RecoveryStage};
use super::recovery_model::{Recovery, RecoveryGoal};
use crate::approvals::{ApprovalRecord, ApprovalState};
use crate::ids::{ApprovalId, CeremonyId};
use crate::keys::history::{CustodianRecoveryStatus, EventKind};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{CeremonyProblem, ObjectKind, Refusal};
use crate::{feature_levels, limits, seal};
use std::collections::BTreeSet;

/// Starts a recovery signed by share `index`. Each share can start one, so no custodian can block the others.
pub(crate) fn start(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    goal: RecoveryGoal,
    appointment: Option<&Appointment>,
    index: u8,
) -> Result<(), Refusal> {
    // Only an appointment itself proves what its ID stands for.
    if matches!(goal, RecoveryGoal::Appointment(_)) && appointment.is_none() {
        return Err(CeremonyProblem::NotRunning.into());
    }
    if seal.delayed_recovery().is_some() {
        return Err(CeremonyProblem::RecoveryRuns.into());
    }
    let now_ms = step.time.rights_ms();
    let mut all: Vec<_> = seal.recoveries_at(now_ms).cloned().collect();
    if all.iter().all(|it| it.goal != goal) {
        if all.iter().any(|it| it.started_by == index) {
            return Err(CeremonyProblem::StartedAnother.into());
        }
        all.push(Recovery {
            goal,
            started_by: index,
            signed: BTreeSet::new(),
            against: BTreeSet::new(),
            expires_at_ms: now_ms.saturating_add(limits::RECOVERY_SIGNED_MS),
            due_at_ms: None,
            appointment: appointment.cloned(),
            reason: seal::stated_reason(step),
        });
    }
    seal.recoveries = Some(all);
    sign(step, seal, goal.id(), index)
}

/// Adds a share's vote for a recovery. Reaching the threshold starts the public delay.
pub(crate) fn sign(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    id: CeremonyId,
    index: u8,
) -> Result<(), Refusal> {
    let needed = seal.threshold;
    let recovery = find(seal, id, step.time.rights_ms())?;
    let is_enough = seal::count(&mut recovery.signed, index, needed)?;
    if recovery.due_at_ms.is_some() {
        recovery_facts::record_progress(step, recovery);
        return Ok(());
    }
    let goal = recovery.goal;
    if let RecoveryGoal::Approval(request) = goal {
        let request = open_request(step, request)?;
        let end_ms = step.time.approvals_ms().saturating_add(limits::RECOVERY_DELAY_MS);
        if !holds_requests(step) && request.expires_at_ms <= end_ms {
            return Err(CeremonyProblem::RequestExpiresFirst.into());
        }
        let held_ms = match is_enough {
            true => limits::RECOVERY_DELAY_MS + limits::RECOVERY_HELD_MS,
            // Custodians sign in real time, also where a development clock runs faster.
            false => limits::RECOVERY_SIGNED_MS.saturating_mul(step.time.rate.into()),
        };
        hold(step, request, held_ms);
    }

    recovery.due_at_ms = is_enough.then(|| step.now_ms.saturating_add(limits::RECOVERY_DELAY_MS));
    recovery_facts::record_progress(step, recovery);

    if let Some(due_at_ms) = recovery.due_at_ms {
        seal.recoveries = Some(vec![recovery.clone()]);
        step.announce(
            None,
            EventKind::Recovery { goal, news: CustodianRecoveryStatus::Begun { due_at_ms } },
        );
    }
    Ok(())
}

/// Adds a share's vote against a recovery. Reaching the threshold stops the recovery.
pub(crate) fn object(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    id: CeremonyId,
    index: u8,
) -> Result<(), Refusal> {
    let needed = seal.threshold;
    let recovery = find(seal, id, step.time.rights_ms())?;

    if seal::count(&mut recovery.against, index, needed)? {
        let stopped = recovery.clone();
        recovery_facts::record_end(step, seal, &stopped, RecoveryStage::Stopped);
        stop(step, seal, |recovery| recovery.goal.id() == id);
    } else {
        recovery_facts::record_progress(step, recovery);
    }
    Ok(())
}

/// Stops the recoveries that match `which`, and raises an event if the start of one had been announced.
pub(crate) fn stop(
    step: &mut ApplyContext,
    seal: &mut SealRecord,
    which: impl Fn(&Recovery) -> bool,
) {
    if let Some((Recovery { goal, .. }, _)) = seal.delayed_recovery().filter(|(it, _)| which(it)) {
        step.announce(
            None,
            EventKind::Recovery { goal: *goal, news: CustodianRecoveryStatus::Stopped },
        );
    }
    for recovery in seal.recoveries.iter().flatten().filter(|it| which(it)) {
        if let RecoveryGoal::Approval(id) = recovery.goal
            && let Ok(request) = open_request(step, id)
        {
            hold(step, request, 0);
        }
    }
    if let Some(all) = &mut seal.recoveries {
        all.retain(|it| !which(it));
    }
}

/// Keeps an approval request open for `held_ms` from now, so that its expiry cannot prevent a recovery.
pub(crate) fn hold(step: &mut ApplyContext, mut request: ApprovalRecord, held_ms: u64) {
    if holds_requests(step) {
        request.held_until_ms = Some(step.time.approvals_ms().saturating_add(held_ms));
        step.state.put_approval(&request);
    }
}

fn holds_requests(step: &ApplyContext) -> bool {
    step.machine.feature_level() >= feature_levels::ACCEPTED_APPROVERS
}

/// The recovery with this id, unless it has expired.
pub(crate) fn find(
    seal: &mut SealRecord,
    id: CeremonyId,
    now_ms: u64,
) -> Result<&mut Recovery, Refusal> {
    let live = seal.recoveries_at(now_ms).cloned().collect();
    let found = seal.recoveries.insert(live).iter_mut().find(|it| it.goal.id() == id);
    found.ok_or(CeremonyProblem::NotRunning.into())
}

/// Looks up an approval request that is still waiting for approvals.
pub(crate) fn open_request(step: &ApplyContext, id: ApprovalId) -> Result<ApprovalRecord, Refusal> {
    let state = step.read();
    let request = state.approval(id).ok_or(Refusal::NotFound { what: ObjectKind::Approval })?;
    match request.state_at(&state, step.time.approvals_ms()) {
        // Custodians replace votes, but have no rights with which the parts of a proposal could run.
        ApprovalState::Open if request.is_proposal() => Err(Refusal::WrongCaller),
        ApprovalState::Open => Ok(request),
        over => Err(Refusal::ApprovalOver { state: over.name().to_owned() }),
    }
}
