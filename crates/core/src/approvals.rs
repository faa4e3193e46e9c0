//! Approvals: commands that are carried out only when several principals agree.
//!
//! A command that falls under a policy becomes an [`ApprovalRecord`]. Everybody who agrees gives a command of
//! their own; the one that completes the quorum carries the first command out, in its own log entry and after
//! everything was judged again. The check lies in `apply`, below every front end.
//!
//! **Which policies are in force.** That of the cluster is in force everywhere. That of an instance guards the
//! instance itself; new keys copy it, and it is in force on them from then on, whatever becomes of it in the
//! instance.
//!
//! **Nobody makes an approver alone.** A command that would make one needs the approvals of the policy itself: that is
//! its [`Stake`]. A policy of an instance or a key cannot delay commands outside its instance, so it guards the vote
//! instead: see [`acceptance`].

pub mod acceptance;
pub mod description;
pub(crate) mod key_policies;
mod needs;
pub mod policy;
pub(crate) mod reason;
pub(crate) mod record;
mod rehearsal;
pub mod roster;
mod stake;
pub mod statement;
mod votes;

pub use needs::{Need, Source, approvers};
pub use record::{Approval, ApprovalRecord, ApprovalState};
pub(crate) use rehearsal::rehearse;
pub use stake::Stake;
pub use votes::awaits;
pub(crate) use votes::{
    awaits_requester, check_approver, check_requester, check_signature, is_agreed,
};

use crate::access::{self, AccessFacts, Authenticated, Held, Resource};
use crate::canonical::Canonical;
use crate::codec;
use crate::features;
use crate::grant::Scope;
use crate::ids::ApprovalId;
use crate::limits;
use crate::model::{EventKind, KeyRecord};
use crate::mutants::Mutant;
use crate::outcome::{Bounded, ObjectKind, Refusal};
use crate::records::Table;
use crate::roles::Action;
use crate::state::State;
use crate::step::Step;
use needs::{in_force, key_of, needs};
use policy::Quorum;

/// The feature level that has approvals.
pub(crate) const SINCE: u32 = 2;

/// A command, as far as approvals are concerned.
#[derive(Clone, Copy)]
pub(crate) struct Guarded<'a> {
    pub(crate) action: Action,
    pub(crate) scope: Scope,
    pub(crate) stake: &'a Stake,
}

impl ApprovalRecord {
    /// What it is at a time, whether or not an entry has said so yet.
    pub fn state_at(&self, state: &State<'_>, now_ms: u64) -> ApprovalState {
        match &self.state {
            over if over.is_over() => over.clone(),
            _ if now_ms >= self.ends_at_ms() => ApprovalState::Expired,
            _ if basis(state, self.scope) != self.basis => ApprovalState::Void,
            // Nobody could decide on it any more.
            _ if self.needs(state).is_empty() => ApprovalState::Void,
            open => open.clone(),
        }
    }

    /// Whether approvers can still add their votes. A recovery keeps a request beyond that time.
    pub(crate) fn takes_votes(&self, state: &State<'_>, now_ms: u64) -> bool {
        now_ms < self.expires_at_ms && self.state_at(state, now_ms) == ApprovalState::Open
    }

    fn guarded(&self) -> Guarded<'_> {
        Guarded { action: self.action, scope: self.scope, stake: &self.stake }
    }

    /// Who must agree, as it is now.
    pub fn needs(&self, state: &State<'_>) -> Vec<Need> {
        needs(state, self.guarded())
    }
}

/// What a request rests on: the state and the retention of its key, the policies in force, and that the instance has
/// neither closed nor reopened since. Rotations, labels and use change nothing of it.
fn basis(state: &State<'_>, scope: Scope) -> [u8; 32] {
    let mut form = Canonical::new("conclave approval basis v1");
    let key = key_of(state, scope);
    if let Some(key) = &key {
        form.number(key.state as u64);
        form.number(key.registrations.into()).number(key.protecting.into());
        form.number(key.turned_at.unwrap_or_default());
    }
    for need in in_force(state, scope, key.as_ref()) {
        form.bytes(&codec::encode(&need.policy));
    }
    let instance = match scope {
        Scope::Cluster => None,
        Scope::Instance(id) | Scope::Ring(id, _) => Some(id),
        Scope::Key(_) => key.map(|key| key.instance),
    };
    let turned_at = instance.and_then(|id| state.instance(id)).and_then(|it| it.turned_at);
    form.number(turned_at.unwrap_or_default());
    form.finish()
}

/// Who must agree to a command of this step first; empty: nobody.
pub(crate) fn needed(step: &Step<'_, '_>, guarded: Guarded<'_>) -> Vec<Need> {
    // Older members would do something else.
    let is_known = step.machine.feature_level() >= SINCE;
    let is_free = |key: &KeyRecord| key.approvals.is_none();
    // Nearly all commands: nothing more is read for them.
    let is_plain = step.machine.approvals.is_none()
        && *guarded.stake == Stake::Nothing
        && step.key.as_ref().is_some_and(is_free);
    if is_known && !is_plain { needs(&step.read(), guarded) } else { Vec::new() }
}

/// Has a command wait until others agree; gives under which id. The same one of the same principal waits only once.
pub(crate) fn ask(
    step: &mut Step<'_, '_>,
    who: &Authenticated,
    name: &str,
    guarded: Guarded<'_>,
    needs: &[Need],
    command: Vec<u8>,
) -> Result<ApprovalId, Refusal> {
    // Nobody else asks: the other callers have commands of their own.
    let credential = who.credential().ok_or(Refusal::WrongCaller)?;
    let state = step.read();
    votes::check_session(&state, who)?;
    let before = state.approvals_of(step.principal);
    let is_open = |found: &ApprovalRecord| found.takes_votes(&state, step.time.approvals_ms());
    if let Some(found) = before.iter().find(|found| found.command == command && is_open(found)) {
        return Ok(found.id);
    }
    if before.len() >= limits::APPROVALS_PER_PRINCIPAL {
        let is_over =
            |found: &&ApprovalRecord| found.state_at(&state, step.time.approvals_ms()).is_over();
        let oldest = before.iter().find(is_over).cloned();
        let limit = limits::APPROVALS_PER_PRINCIPAL as u64;
        let oldest = oldest.ok_or(Refusal::Limit { what: Bounded::Approvals, limit })?;
        step.state.delete_approval(&oldest);
    }
    let life_ms = needs.iter().map(|need| need.policy.life_ms).min().unwrap_or_default();
    let record = ApprovalRecord {
        id: new_id(step),
        command,
        name: name.to_owned(),
        action: guarded.action,
        scope: guarded.scope,
        stake: guarded.stake.clone(),
        requested_by: step.principal,
        request: step.request,
        requested_at_ms: step.now_ms,
        requested_index: step.index,
        quorum: needs.iter().map(|need| need.policy.quorum).max().unwrap_or(Quorum::TWO),
        expires_at_ms: step.time.approvals_ms().saturating_add(life_ms),
        approvals: Vec::new(),
        basis: basis(&step.read(), guarded.scope),
        state: ApprovalState::Open,
        over_ms: None,
        credential: credential.clone(),
        rewrapped: None,
        recovered_at_ms: None,
        held_until_ms: None,
        reason: None,
    };
    step.state.put_approval(&record);
    let about = step.key.clone();
    step.announce(about.as_ref(), EventKind::ApprovalWaits { approval: record.id });
    Ok(record.id)
}

/// An entry makes at most one. It begins with the time, so that the oldest stand first.
fn new_id(step: &Step<'_, '_>) -> ApprovalId {
    let mut form = Canonical::new("conclave approval id v1");
    let hash = form.number(step.index).bytes(step.request.bytes()).finish();
    let mut rest = [0; 10];
    rest.copy_from_slice(&hash[..10]);
    ApprovalId(uuid::Builder::from_unix_timestamp_millis(step.now_ms, &rest).into_uuid())
}

/// Uses up what all have agreed to, if it is exactly this command of this caller and they still agree.
pub(crate) fn use_up(step: &mut Step<'_, '_>, command: &[u8]) -> bool {
    let state = step.read();
    let is_granted = |record: &ApprovalRecord| {
        record.command == command
            && record.state_at(&state, step.time.approvals_ms()) == ApprovalState::Granted
            && access::still_has(&state, record.requested_by, &record.credential)
            && is_agreed(step, record)
    };
    let granted = state.approvals_of(step.principal).into_iter().find(is_granted);
    let Some(record) = granted else { return false };
    if !Mutant::DoneAgain.active() {
        let index = step.index;
        end(step, record, ApprovalState::Executed { index });
    }
    true
}

/// The request that a decision names, if something can still become of it and the caller sees it.
pub(crate) fn open(
    step: &mut Step<'_, '_>,
    who: &Authenticated,
    id: ApprovalId,
) -> Result<ApprovalRecord, Refusal> {
    let missing = || Refusal::NotFound { what: ObjectKind::Approval };
    let record = step.read().approval(id).ok_or_else(missing)?;
    if let Scope::Key(key) = record.scope {
        // What is due by now has happened before.
        step.settle(key);
    }
    let state = step.read();
    if !is_seen(&state, who, &record, step.time.rights_ms()) {
        return Err(missing());
    }
    match record.state_at(&state, step.time.approvals_ms()) {
        over if !over.is_over() => Ok(record),
        ApprovalState::Executed { .. } if Mutant::DoneAgain.active() => Ok(record),
        over => Err(Refusal::ApprovalOver { state: over.name().to_owned() }),
    }
}

/// Whether a caller sees a request: who has asked does, who has a role on what it is about, and who could approve.
pub fn is_seen(
    state: &State<'_>,
    who: &Authenticated,
    record: &ApprovalRecord,
    now_ms: u64,
) -> bool {
    let held = Held::of(state, who, now_ms);
    let on = |scope: Scope| held.on(Resource::of_scope(state, scope));
    let approves = |need: Need| on(need.place).any(|role| need.policy.is_approver(role));
    who.caller().principal() == record.requested_by
        || on(record.scope).next().is_some()
        || record.needs(state).into_iter().any(approves)
}

/// All have agreed, or it is over; what is left of it then goes some time later.
pub(crate) fn end(step: &mut Step<'_, '_>, mut record: ApprovalRecord, state: ApprovalState) {
    // Whoever has believed the clocks still sees what became of it, though they were a month ahead.
    let ends_after_jump = step.machine.feature_level() >= features::LATE_ENDS;
    let now_ms = if ends_after_jump { step.machine.cluster_time_ms } else { step.now_ms };
    record.over_ms = state.is_over().then_some(now_ms);
    record.state = state;
    step.state.put_approval(&record);
}

/// Works off requests whose time is over: a bounded number. Gives how many.
pub(crate) fn lapse(step: &mut Step<'_, '_>) -> u32 {
    let due = step.read().due(Table::ApprovalEnds, step.now_ms, limits::APPROVALS_PER_TICK);
    let mut lapsed = 0;
    for (_, id) in due {
        let Some(record) = step.read().approval(ApprovalId(id)) else { continue };
        match record.over_ms {
            Some(_) => step.state.delete_approval(&record),
            None => {
                let over = record.state_at(&step.read(), step.now_ms);
                end(step, record, over);
            }
        }
        lapsed += 1;
    }
    lapsed
}

/// Whether a caller may ask for a command that others must agree to. A Writer may ask for the deletion of a key,
/// though not delete it.
///
/// # Errors
/// As [`access::authorize`].
pub fn may_ask(
    facts: &dyn AccessFacts,
    who: &Authenticated,
    action: Action,
    on: Resource,
    now_ms: u64,
) -> Result<(), Refusal> {
    let permits = |action| access::authorize(facts, who, action, on, now_ms).map(|_| ());
    match permits(action) {
        Err(refused @ Refusal::PermissionDenied { .. }) if action == Action::DeleteKey => {
            permits(Action::CreateKey).map_err(|_| refused)
        }
        permitted => permitted,
    }
}
