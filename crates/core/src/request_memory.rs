//! The request memory: the same request id has one effect and one answer, also across leader
//! change, snapshot and restart.

use crate::codec::Stored;
use crate::ids::{PrincipalId, RequestId};
use crate::limits;
use crate::model::{MachineRecord, MemoryRecord};
use crate::mutants::Mutant;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::records::Table;
use crate::state::{State, StateMut};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// What is remembered of a request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Remembered {
    #[cbor(n(0), with = "minicbor::bytes")]
    digest: [u8; 32],
    #[n(1)]
    index: u64,
    #[n(2)]
    at_ms: u64,
    #[n(3)]
    outcome: Outcome,
}

impl Stored for Remembered {}

/// The first answer to a request with this id and body, if it is remembered.
pub fn first_answer(
    state: &State<'_>,
    principal: PrincipalId,
    request: RequestId,
    digest: [u8; 32],
) -> Option<Applied> {
    let first: Remembered = state.read(Table::Requests, &memory_key(principal, request))?;
    let outcome = first.outcome;
    (first.digest == digest).then_some(Applied { index: first.index, replayed: true, outcome })
}

/// A request id that another release has already processed.
#[derive(Clone, Copy, Debug)]
pub struct UsedRequestId {
    /// Who sent the request.
    pub principal: PrincipalId,
    /// Its id.
    pub request: RequestId,
    /// The digest of its body.
    pub digest: [u8; 32],
    /// The log index at which it was applied.
    pub index: u64,
    /// When, on the unscaled clock.
    pub at_ms: u64,
}

/// Refuses a request id from now on, until it expires like any other. For building a state outside of the log: the
/// caller adds a principal's ids in log order, and counts them in [`MachineRecord::remembered`].
pub fn mark_used(state: &mut StateMut<'_>, used: &UsedRequestId) {
    let UsedRequestId { principal, request, digest, index, at_ms } = *used;
    let outcome = Outcome::Refused(Refusal::RequestIdReused);
    let remembered = Remembered { digest, index, at_ms, outcome };
    state.insert(Table::Requests, &memory_key(principal, request), &remembered);
    state.add_to_order(principal, index, request);
    let before = state.read().memory(principal);
    let oldest_ms = if before.requests == 0 { at_ms } else { before.oldest_ms };
    let memory = MemoryRecord { requests: before.requests + 1, oldest_ms, ..before };
    state.put_memory(principal, &before, &memory);
}

/// How a request is known again.
#[derive(Clone, Copy)]
pub(crate) struct Asked {
    pub(crate) principal: PrincipalId,
    pub(crate) request: RequestId,
    /// What a repeat must match.
    pub(crate) digest: [u8; 32],
    /// How far the log had come, as the client knew, when it was made.
    pub(crate) seen_index: Option<u64>,
}

/// Looks a request up: its first answer, a refusal, or `None` when it is new.
pub(crate) fn recall(state: &StateMut<'_>, asked: Asked) -> Option<Result<Applied, Refusal>> {
    if Mutant::ForgetRequests.active() {
        return None;
    }
    let principal = asked.principal;
    let key = memory_key(principal, asked.request);
    let found: Option<Remembered> = state.read().read(Table::Requests, &key);
    match found {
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

/// Remembers an answer. A principal that has too many, or old ones, forgets a bounded number of its own.
pub(crate) fn remember(step: &mut Step<'_, '_>, asked: Asked, outcome: &Outcome) {
    let Asked { principal, request, digest, .. } = asked;
    let remembered = Remembered {
        digest,
        index: step.index,
        at_ms: step.time.unscaled_ms,
        outcome: outcome.clone(),
    };
    // Neither is there: the request was looked up before, and an index is remembered once.
    match Mutant::ForgetRequests.active() {
        true => step.state.put(Table::Requests, &memory_key(principal, request), &remembered),
        false => step.state.insert(Table::Requests, &memory_key(principal, request), &remembered),
    }
    step.state.add_to_order(principal, remembered.index, request);
    let before = step.read().memory(principal);
    let mut memory = before;
    if memory.requests == 0 {
        memory.oldest_ms = remembered.at_ms;
    }
    memory.requests += 1;
    step.machine.remembered += 1;
    forget(step, principal, &mut memory, limits::REQUESTS_DROPPED_PER_ENTRY);
    step.state.put_memory(principal, &before, &memory);
}

/// Forgets old requests of principals that have sent nothing since: a bounded number. Gives how many
/// principals.
pub(crate) fn forget_old(step: &mut Step<'_, '_>) -> u32 {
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
        step.state.put_memory(principal, &before, &memory);
        principals += 1;
    }
    principals
}

/// Forgets at most `most` of the oldest requests of a principal. Nothing is read while none is too old
/// and there are not too many. Gives how many were forgotten.
fn forget(
    step: &mut Step<'_, '_>,
    principal: PrincipalId,
    memory: &mut MemoryRecord,
    most: usize,
) -> usize {
    for forgotten in 0..most {
        let are_too_many = memory.requests > room(step.machine);
        let is_too_old =
            |at_ms: u64| step.time.unscaled_ms >= at_ms.saturating_add(limits::REQUEST_MEMORY_MS);
        if !are_too_many && !is_too_old(memory.oldest_ms) {
            return forgotten;
        }
        // From the floor on, so that the search does not step over those removed before.
        let Some((index, request)) = step.read().request_after(principal, memory.floor) else {
            return forgotten;
        };
        let key = memory_key(principal, request);
        let found: Option<Remembered> = step.read().read(Table::Requests, &key);
        memory.oldest_ms = found.map_or(0, |found| found.at_ms);
        if !are_too_many && !is_too_old(memory.oldest_ms) {
            return forgotten;
        }
        step.state.0.delete(Table::Requests, &key);
        step.state.delete_from_order(principal, index);
        memory.requests -= 1;
        memory.floor = index;
        step.machine.remembered -= 1;
    }
    most
}

/// How many requests of each principal are remembered. Those of others push out only what a principal has
/// beyond [`limits::REQUESTS_ALWAYS`].
fn room(machine: &MachineRecord) -> u64 {
    match machine.remembered > limits::REQUESTS {
        true => limits::REQUESTS_ALWAYS,
        false => limits::REQUESTS_PER_PRINCIPAL,
    }
}

fn memory_key(principal: PrincipalId, request: RequestId) -> [u8; 32] {
    let mut key = [0; 32];
    key[..16].copy_from_slice(principal.bytes());
    key[16..].copy_from_slice(request.bytes());
    key
}
