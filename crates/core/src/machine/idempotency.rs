//! The idempotency table: requests with the same id have one effect and one response, even across leader changes,
//! snapshots and restarts.

use super::context::ApplyContext;
use super::model::{IdempotencySummary, MachineRecord};
use super::outcome::{Applied, Outcome, Refusal};
use crate::ids::{PrincipalId, RequestId};
use crate::mutants::Mutant;
use crate::state::record_store::Table;
use crate::state::requests::IdempotencyRecord;
use crate::state::{State, StateMut};
use crate::{feature_levels, limits};

/// Returns the stored response to the request with this id and body digest, if there is one.
pub fn stored_response(
    state: &State<'_>,
    principal: PrincipalId,
    request: RequestId,
    digest: [u8; 32],
) -> Option<Applied> {
    let first = state.request(principal, request)?;
    let outcome = first.outcome;
    (first.digest == digest).then_some(Applied { index: first.index, replayed: true, outcome })
}

/// A request id that another release has already processed.
#[derive(Clone, Copy, Debug)]
pub struct UsedRequestId {
    /// The principal that sent the request.
    pub principal: PrincipalId,
    /// The request id.
    pub request: RequestId,
    /// The digest of the request body.
    pub digest: [u8; 32],
    /// The log index at which the request was applied.
    pub index: u64,
    /// When the request was applied, in unscaled cluster time.
    pub at_ms: u64,
}

/// Refuses a request id from now on, until it expires like any other. For building a state outside of the log: the
/// caller adds a principal's ids in log order, and counts them in [`MachineRecord::remembered`].
pub fn mark_used(state: &mut StateMut<'_>, used: &UsedRequestId) {
    let UsedRequestId { principal, request, digest, index, at_ms } = *used;
    let outcome = Outcome::Refused(Refusal::RequestIdReused);
    let remembered = IdempotencyRecord { digest, index, at_ms, outcome };
    state.add_single_request(principal, request, &remembered);
    let before = state.read().memory(principal);
    let oldest_ms = if before.requests == 0 { at_ms } else { before.oldest_ms };
    let memory = IdempotencySummary { requests: before.requests + 1, oldest_ms, ..before };
    state.put_idempotency_summary(principal, &before, &memory);
}

/// The fields by which the idempotency table recognizes a retried request.
#[derive(Clone, Copy)]
pub(crate) struct RequestFingerprint {
    pub(crate) principal: PrincipalId,
    pub(crate) request: RequestId,
    /// The digest of the request body, which a retry must match.
    pub(crate) digest: [u8; 32],
    /// The applied index that the client had seen when it created the request id.
    pub(crate) seen_index: Option<u64>,
}

/// Looks up a request. Returns its stored response, a refusal, or `None` if the request is new.
pub(crate) fn recall(
    state: &StateMut<'_>,
    asked: RequestFingerprint,
) -> Option<Result<Applied, Refusal>> {
    if Mutant::ForgetRequests.active() {
        return None;
    }
    let principal = asked.principal;
    match state.read().request(principal, asked.request) {
        Some(first) if first.digest != asked.digest => Some(Err(Refusal::RequestIdReused)),
        Some(first) => {
            Some(Ok(Applied { index: first.index, replayed: true, outcome: first.outcome }))
        }
        None => {
            let seen = asked.seen_index?;
            let whose = if Mutant::ForeignFloor.active() { PrincipalId::NOBODY } else { principal };
            let floor = state.read().memory(whose).floor;
            (seen < floor).then_some(Err(Refusal::RequestTooOld { floor }))
        }
    }
}

/// Stores a request's outcome, and evicts a bounded number of the same principal's old or excess records.
pub(crate) fn remember(step: &mut ApplyContext, asked: RequestFingerprint, outcome: &Outcome) {
    let RequestFingerprint { principal, request, digest, .. } = asked;
    let remembered = IdempotencyRecord {
        digest,
        index: step.index,
        at_ms: step.time.unscaled_ms,
        outcome: outcome.clone(),
    };
    // Storage relies on each request being new, which the mutant has not checked.
    if Mutant::ForgetRequests.active() && step.read().request(principal, request).is_some() {
        return;
    }
    let before = step.read().memory(principal);
    let mut memory = before;
    match step.machine.feature_level() >= feature_levels::SEGMENTS {
        true => step.state.add_request(principal, &mut memory.queue, request, &remembered),
        false => step.state.add_single_request(principal, request, &remembered),
    }
    if memory.requests == 0 {
        memory.oldest_ms = remembered.at_ms;
    }
    memory.requests += 1;
    step.machine.remembered += 1;
    forget(step, principal, &mut memory, limits::REQUESTS_DROPPED_PER_ENTRY);
    step.state.put_idempotency_summary(principal, &before, &memory);
}

/// Evicts a bounded number of expired idempotency records of idle principals. Returns the number of principals processed.
pub(crate) fn forget_old(step: &mut ApplyContext) -> u32 {
    let mut left = limits::REQUESTS_DROPPED_PER_TICK;
    let mut principals = 0;
    for (_, id) in step.read().due(Table::MemoryEnds, step.time.unscaled_ms, left) {
        if left == 0 {
            break;
        }
        let principal = PrincipalId(id);
        let before = step.read().memory(principal);
        let mut memory = before;
        left -= forget(step, principal, &mut memory, left);
        step.state.put_idempotency_summary(principal, &before, &memory);
        principals += 1;
    }
    principals
}

/// Evicts up to `most` of a principal's oldest records or segments, and returns how many. Reads nothing unless a record
/// has expired or the principal is over its limit.
fn forget(
    step: &mut ApplyContext,
    principal: PrincipalId,
    memory: &mut IdempotencySummary,
    most: usize,
) -> usize {
    // With this margin, the principal still has its newest records after a whole segment is dropped.
    let margin = memory.queue.map_or(0, |_| limits::REQUESTS_PER_SEGMENT);
    for forgotten in 0..most {
        let are_too_many = memory.requests > room(step.machine) + margin;
        let is_too_old = |at_ms: u64| {
            step.time.unscaled_ms >= at_ms.saturating_add(limits::IDEMPOTENCY_RETENTION_MS)
        };
        if !are_too_many && !is_too_old(memory.oldest_ms) {
            return forgotten;
        }
        let Some(oldest) = step.read().oldest_requests(principal, memory) else {
            return forgotten;
        };
        memory.oldest_ms = oldest.at_ms();
        if !are_too_many && !is_too_old(memory.oldest_ms) {
            return forgotten;
        }
        step.machine.remembered -= step.state.evict_requests(principal, memory, &oldest);
    }
    most
}

/// The current per-principal limit on idempotency records. Load from other principals never lowers it below
/// [`limits::MIN_REQUESTS_PER_PRINCIPAL`].
fn room(machine: &MachineRecord) -> u64 {
    match machine.remembered > limits::REQUESTS {
        true => limits::MIN_REQUESTS_PER_PRINCIPAL,
        false => limits::REQUESTS_PER_PRINCIPAL,
    }
}
