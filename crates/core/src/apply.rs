//! The one function that mutates replicated state.

use crate::access::{self, Authenticated, Resource};
use crate::approvals::{self, ApprovalRecord, ApprovalState, Guarded};
use crate::audit::{self, NewRecord};
use crate::codec;
use crate::command::Command;
use crate::digest::{StateDigest, Touched, Tracked};
use crate::entry::{Caller, Entry};
use crate::facts::Facts;
use crate::features;
use crate::ids::{ApprovalId, PrincipalId};
use crate::keys;
use crate::limits;
use crate::model::HeldTime;
use crate::outcome::{Applied, Effect, ObjectKind, Outcome, Refusal};
use crate::proof;
use crate::records::{Records, Table};
use crate::request_memory;
use crate::rewrap;
use crate::rules::{About, GivenBy, Rules};
use crate::state::{MEMBERSHIP, StateMut};
use crate::step::Step;
use conclave_formats::Reason;

/// What an entry changes beside its outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Records that were written or removed, in order; a record may stand here more than once.
    pub touched: Vec<Touched>,
}

/// Applies an entry at `index` of the log.
///
/// Equal records and equal entries give equal records, digest and answer on every replica. A
/// deterministic failure is an answer; nothing else can fail here.
///
/// The order of judgement is that of [`Refusal`]: credential, request memory, permission, then the
/// command itself. Before it is judged, timers of its key that are due run. A refused command changes
/// nothing but the history of its key, audit and request memory.
pub fn apply(
    records: &mut dyn Records,
    digest: &mut StateDigest,
    index: u64,
    entry: &Entry,
) -> (Applied, Changes) {
    let mut changes = Changes::default();
    let mut tracked = Tracked::new(records, digest, &mut changes.touched);
    let mut state = StateMut(&mut tracked);
    let mut machine = state.read().machine();
    let before = machine.time();
    let time = entry.stamp.max(before);
    machine.reach(time);
    machine.held = time.ahead_ms.filter(|_| time.is_held()).map(|ahead_ms| {
        let (since_ms, last_ms) = (time.unscaled_ms, before.unscaled_ms);
        let noticed = HeldTime { since_ms, last_ms, ahead_ms, noted: false };
        match machine.held.unwrap_or(noticed) {
            held if ahead_ms.abs_diff(held.ahead_ms) <= limits::TIME_STEP_MS => held,
            // They must agree for a while before they are believed.
            held => HeldTime { ahead_ms, since_ms, ..held },
        }
    });
    let mut step = Step {
        state: &mut state,
        machine: &mut machine,
        index,
        now_ms: time.at_ms,
        time,
        principal: entry.proposal.caller.principal(),
        request: entry.proposal.request,
        key: None,
        approved_by: Vec::new(),
    };
    let applied = match (proof::check(&step, &entry.proposal), &entry.proposal.caller) {
        (Err(refusal), _) => unproven(&mut step, entry, refusal),
        (Ok(()), Caller::Cluster) => by_itself(&mut step, entry),
        (Ok(()), _) => judge(&mut step, entry),
    };
    state.put_machine(&machine);
    (applied, changes)
}

/// Writes down which membership consensus has from here on, by its hash. So the digest covers it, and nobody can show this
/// state with another membership.
pub fn note_membership(
    records: &mut dyn Records,
    digest: &mut StateDigest,
    hash: [u8; 32],
) -> Changes {
    let mut changes = Changes::default();
    Tracked::new(records, digest, &mut changes.touched).put(Table::Meta, MEMBERSHIP, hash.to_vec());
    changes
}

/// Nobody knows who gave this command. The audit chain says that it was tried, in nobody's name.
fn unproven(step: &mut Step<'_, '_>, entry: &Entry, refusal: Refusal) -> Applied {
    let outcome = Outcome::Refused(refusal);
    let draft = NewRecord {
        principal: PrincipalId::NOBODY,
        key: None,
        ..audited(entry, step.index, &outcome)
    };
    audit::append(step.state, step.machine, draft);
    Applied { index: step.index, replayed: false, outcome }
}

/// What the cluster does by itself: no credential to judge, no repeat to remember. A tick leaves the
/// records of the timers that it runs, and none of its own.
fn by_itself(step: &mut Step<'_, '_>, entry: &Entry) -> Applied {
    let outcome =
        authenticate(step, entry).and_then(|who| execute(step, &who, &entry.proposal.command));
    let outcome = outcome.map_or_else(Outcome::Refused, Outcome::Done);
    let is_void = match &outcome {
        Outcome::Done(effect) => matches!(effect, Effect::Ticked { .. }),
        // Another node was faster: nothing was asked of the key that had not been done.
        Outcome::Refused(refusal) => !refusal.is_remembered(),
    };
    if !is_void {
        write_down(step, entry, &outcome);
    }
    Applied { index: step.index, replayed: false, outcome }
}

fn judge(step: &mut Step<'_, '_>, entry: &Entry) -> Applied {
    let applied = answer(step, entry);
    if !applied.replayed {
        write_down(step, entry, &applied.outcome);
    }
    applied
}

fn answer(step: &mut Step<'_, '_>, entry: &Entry) -> Applied {
    let (proposal, index) = (&entry.proposal, step.index);
    let refused = |refusal| Applied { index, replayed: false, outcome: Outcome::Refused(refusal) };
    let who = match authenticate(step, entry) {
        Ok(who) => who,
        Err(refusal) => return refused(refusal),
    };
    match request_memory::recall(step.state, proposal.asked()) {
        Some(Ok(first)) => return first,
        Some(Err(refusal)) => return refused(refusal),
        None => {}
    }
    let outcome =
        execute(step, &who, &entry.proposal.command).map_or_else(Outcome::Refused, Outcome::Done);
    if let (Outcome::Done(Effect::Waits { approval }), Some(reason)) = (&outcome, &proposal.reason)
    {
        approvals::reason::record(step, *approval, reason);
    }
    if let Outcome::Refused(refusal) = &outcome
        && !refusal.is_remembered()
    {
        return Applied { index, replayed: false, outcome };
    }
    request_memory::remember(step, proposal.asked(), &outcome);
    Applied { index, replayed: false, outcome }
}

fn authenticate(step: &Step<'_, '_>, entry: &Entry) -> Result<Authenticated, Refusal> {
    access::authenticate(&step.read(), &entry.proposal.caller, step.time.rights_ms())
}

/// Does what a command says, if this caller may give it and others have agreed where they must. The only way to
/// do a command: it brings the key up to date and judges the permission.
fn execute(
    step: &mut Step<'_, '_>,
    who: &Authenticated,
    command: &Command,
) -> Result<Effect, Refusal> {
    let rules = command.rules();
    // What is due by the time of the entry has happened before it.
    step.key = rules.about().acts_on.present_key().and_then(|id| step.settle(id));
    let permitted = permit(step, who, rules);
    if let Some(approval) = wait(step, who, command, &permitted)? {
        return Ok(Effect::Waits { approval });
    }
    permitted?;
    match rules.apply(step, who)? {
        Effect::Approval { approval, complete: true } => carry_out(step, approval),
        effect => Ok(effect),
    }
}

/// If others must agree first, the command waits for them; gives under which id.
fn wait(
    step: &mut Step<'_, '_>,
    who: &Authenticated,
    command: &Command,
    permitted: &Result<(), Refusal>,
) -> Result<Option<ApprovalId>, Refusal> {
    let rules = command.rules();
    let About { name, given_by: GivenBy::Principal(action), acts_on } = rules.about() else {
        return Ok(None);
    };
    let may_ask = match permitted {
        Ok(()) => true,
        Err(_) => {
            let on = Resource::in_scope(acts_on.scope(), step.key.as_ref());
            approvals::may_ask(&step.read(), who, action, on, step.time.rights_ms()).is_ok()
        }
    };
    if !may_ask {
        return Ok(None);
    }
    let stake = rules.stake(step);
    let guarded = Guarded { action, scope: acts_on.scope(), stake: &stake };
    let needs = approvals::needed(step, guarded);
    if needs.is_empty() {
        return Ok(None);
    }
    let encoded = codec::encode(command);
    let would_work = approvals::rehearse(step, who, rules);
    if action.is_use() && would_work.is_ok() && approvals::use_up(step, &encoded) {
        return Ok(None);
    }
    let asked = would_work.and_then(|()| approvals::ask(step, who, name, guarded, &needs, encoded));
    let is_noted = asked.as_ref().map_or_else(Refusal::is_remembered, |_| true);
    // A history is short, and whoever waits for a use may ask often: its entry comes when others agree.
    if command.key().is_some()
        && !action.is_use()
        && is_noted
        && let Some(key) = step.key.take()
    {
        let why = asked.as_ref().map_or_else(Refusal::reason, |_| Reason::ApprovalRequired);
        keys::note_refusal(step, key, name, why);
    }
    asked.map(Some)
}

/// Carries out what all have agreed to, on behalf of whoever has asked, as if it were given now. It has a record of
/// its own in the audit chain, before that of the last approval.
fn carry_out(step: &mut Step<'_, '_>, id: ApprovalId) -> Result<Effect, Refusal> {
    let record = step.read().approval(id);
    let record = record.ok_or(Refusal::NotFound { what: ObjectKind::Approval })?;
    let command = rewrap::command_of(&step.read(), &record);
    let last = (step.principal, step.request);
    (step.principal, step.request) = (record.requested_by, record.request);
    let done = carry_out_as(step, &record, command.rules());
    let approved_by = std::mem::take(&mut step.approved_by);
    let refused = done.as_ref().err().map(|refusal| refusal.reason().as_str());
    let draft = NewRecord {
        index: step.index,
        principal: record.requested_by,
        action: &record.name,
        key: command.key(),
        refused,
        request: record.request,
    };
    (step.principal, step.request) = last;
    let mut about = facts(step, &command);
    if step.machine.feature_level() >= features::AUDIT_SOURCES {
        about = about.and("approval", id).with_approvers(&approved_by);
    }
    audit::append_with(step.state, step.machine, draft, None, about);
    let state = match done {
        // A node does it, and uses this up first.
        Ok(Effect::MayUse { .. }) => ApprovalState::Granted,
        Ok(_) => ApprovalState::Executed { index: step.index },
        Err(refusal) => ApprovalState::Failed { reason: refusal.reason().as_str().to_owned() },
    };
    approvals::end(step, record, state);
    Ok(Effect::Approval { approval: id, complete: true })
}

fn carry_out_as(
    step: &mut Step<'_, '_>,
    record: &ApprovalRecord,
    rules: &dyn Rules,
) -> Result<Effect, Refusal> {
    let (by, credential) = (record.requested_by, &record.credential);
    if !access::still_has(&step.read(), by, credential) {
        return Err(Refusal::CredentialInvalid);
    }
    let who = access::on_behalf(&step.read(), by, record.id, &credential.asserted())?;
    step.key = rules.about().acts_on.present_key().and_then(|id| step.settle(id));
    let on = Resource::in_scope(record.scope, step.key.as_ref());
    approvals::may_ask(&step.read(), &who, record.action, on, step.time.rights_ms())?;
    if rules.stake(step) != record.stake {
        // It would do more now than those who have agreed were asked about.
        return Err(Refusal::ApprovalOver { state: ApprovalState::Void.name().to_owned() });
    }
    let agreed = record.approvals.iter().map(|approval| approval.principal);
    // Where approvals are signed, whoever has asked signs too.
    step.approved_by = agreed.filter(|who| *who != record.requested_by).collect();
    // Custodians are no principal.
    step.approved_by.extend(record.recovered_at_ms.map(|_| PrincipalId::NOBODY));
    let effect = rules.apply(step, &who)?;
    approvals::acceptance::accept_newcomer(step, record);
    Ok(effect)
}

/// Whether this caller may give this command at all.
fn permit(step: &Step<'_, '_>, who: &Authenticated, command: &dyn Rules) -> Result<(), Refusal> {
    let About { given_by, acts_on, .. } = command.about();
    if command.gives_credentials() && who.is_in_session() {
        return Err(Refusal::InSession);
    }
    match (given_by, who.caller()) {
        (GivenBy::Cluster, Caller::Cluster)
        | (GivenBy::Custodian, Caller::Operator { .. } | Caller::Custodian)
        | (GivenBy::AnyPrincipal, Caller::Principal { .. }) => Ok(()),
        (GivenBy::Cluster | GivenBy::Custodian | GivenBy::AnyPrincipal, _)
        | (_, Caller::Cluster) => Err(Refusal::WrongCaller),
        (GivenBy::Principal(action), _) => {
            let on = Resource::in_scope(acts_on.scope(), step.key.as_ref());
            access::authorize(&step.read(), who, action, on, step.time.rights_ms()).map(|_| ())
        }
    }
}

fn write_down(step: &mut Step<'_, '_>, entry: &Entry, outcome: &Outcome) {
    let draft = audited(entry, step.index, outcome);
    let about = facts(step, &entry.proposal.command).with_source(entry.proposal.source);
    audit::append_with(step.state, step.machine, draft, None, about);
}

/// The facts of a command that every member at the current feature level records.
fn facts(step: &Step<'_, '_>, command: &Command) -> Facts {
    let rules = command.rules();
    if step.machine.feature_level() >= rules.facts_since() {
        rules.facts()
    } else {
        Facts::default()
    }
}

/// What the audit chain says of a command and what it came to.
fn audited<'a>(entry: &'a Entry, index: u64, outcome: &Outcome) -> NewRecord<'a> {
    let proposal = &entry.proposal;
    NewRecord {
        index,
        principal: proposal.caller.principal(),
        action: proposal.command.name(),
        key: proposal.command.key(),
        refused: match outcome {
            Outcome::Done(Effect::Waits { .. }) => Some(Reason::ApprovalRequired.as_str()),
            Outcome::Done(_) => None,
            Outcome::Refused(refusal) => Some(refusal.reason().as_str()),
        },
        request: proposal.request,
    }
}
