//! The one function through which commands mutate replicated state.

use super::command::Command;
use super::command_facts::{audits_credentials, facts};
use super::consequences::Consequences;
use super::context::{ApplyContext, in_dry_run};
use super::entry::{Caller, Entry, EntryTime, Proposal};
use super::execute::execute;
use super::model::{MachineRecord, UnconfirmedClockJump};
use super::outcome::{Applied, Effect, Outcome, Refusal};
use super::{command_signature, idempotency};
use crate::access::{self, Authenticated};
use crate::approvals::{self, counting, evidence, justification, lockout};
use crate::audit::attributes::AuditFacts;
use crate::audit::caller_credential::CallerCredential;
use crate::audit::{self, AuditRecordDraft};
use crate::ids::PrincipalId;
use crate::state::digest::{DigestTrackingRecords, StateDigest, TouchedRecordKey};
use crate::state::record_store::{Records, Table};
use crate::state::{MEMBERSHIP, StateMut};
use crate::{limits, upgrade};
use conclave_formats::Reason;

/// The side effects of applying an entry, apart from its outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TouchedRecords {
    /// The records that were written or removed, in order. A record may appear more than once.
    pub touched: Vec<TouchedRecordKey>,
}

/// Applies the log entry at `index`.
///
/// The same records and entry produce the same records, digest and outcome on every replica. A deterministic failure is
/// returned as an outcome; nothing else can fail here.
///
/// Checks run in the order of [`Refusal`]: credential, idempotency table, permission, then the command itself. Due
/// timers of the command's key run before the command is checked. A refused command changes only the history of its
/// key, the audit log and the idempotency table.
pub fn apply(
    records: &mut dyn Records,
    digest: &mut StateDigest,
    index: u64,
    entry: &Entry,
) -> (Applied, TouchedRecords) {
    let mut changes = TouchedRecords::default();
    let mut tracked = DigestTrackingRecords::new(records, digest, &mut changes.touched);
    let mut state = StateMut(&mut tracked);
    let mut machine = state.read().machine();
    let time = advance_time(&mut machine, entry.stamp);
    let mut step = ApplyContext {
        state: &mut state,
        machine: &mut machine,
        index,
        now_ms: time.at_ms,
        time,
        principal: entry.proposal.caller.principal(),
        request: entry.proposal.recorded_request(),
        key: None,
        approved_by: Vec::new(),
        approval: None,
        accepted: entry.proposal.accepted.unwrap_or_default(),
        reason: entry.proposal.reason.as_deref(),
        salt: entry.proposal.proof.as_ref().map(|proof| &proof.signature[..]),
        source: entry.proposal.source,
        held_event: None,
        held_history: None,
        result_facts: Default::default(),
    };

    // Invariant 15. The signature comes first, because without it the caller is only a claim of the entry's author.
    let applied = match (command_signature::check(&step, &entry.proposal), &entry.proposal.caller) {
        (Err(refusal), _) => refuse_unsigned(&mut step, entry, refusal),
        (Ok(()), Caller::Cluster) => apply_cluster_command(&mut step, entry),
        (Ok(()), _) => apply_client_command(&mut step, entry),
    };
    debug_assert!(applied.replayed || applied.index == index, "only a replay has an earlier index");
    debug_assert!(step.approval.is_none(), "an approved command lends its approval to no other");

    if step.machine.earlier_counting.is_some() && may_add_approvers(&entry.proposal.command) {
        counting::end_exemptions(&mut step);
    }
    audit::opening::record_after(&mut step, &entry.proposal.command, &applied);
    step.finish();
    (applied, changes)
}

/// Returns the time of an entry. It never runs backwards, although a new leader's clock may be behind that of the last.
fn advance_time(machine: &mut MachineRecord, stamp: EntryTime) -> EntryTime {
    let before = machine.time();
    let time = stamp.max(before);
    machine.reach(time);

    // The leader holds cluster time back while the wall clocks are far ahead, or a wrong clock could destroy keys early.
    machine.held = time.ahead_ms.filter(|_| time.is_held()).map(|ahead_ms| {
        let since_ms = time.unscaled_ms;
        let noticed =
            UnconfirmedClockJump { since_ms, last_ms: before.unscaled_ms, ahead_ms, noted: false };
        match machine.held.unwrap_or(noticed) {
            held if ahead_ms.abs_diff(held.ahead_ms) <= limits::TIME_STEP_MS => held,
            // The offset has changed, so restart the period for which the clocks must agree to be trusted.
            held => UnconfirmedClockJump { ahead_ms, since_ms, ..held },
        }
    });
    time
}

fn may_add_approvers(command: &Command) -> bool {
    lockout::is_possible(command)
        || matches!(command, Command::Approve(_) | Command::CompleteRecovery(_))
}

/// Checks and executes a command as [`apply`] does, on the records of a dry run. It writes no audit record, idempotency
/// record or counter, so the state below those records may advance between two commands.
pub(super) fn execute_unrecorded(
    records: &mut dyn Records,
    index: u64,
    time: EntryTime,
    caller: &Caller,
    command: &Command,
    accepted: Consequences,
    has_reason: bool,
) -> Result<Effect, Refusal> {
    in_dry_run(records, index, time, caller.principal(), &|step| {
        step.accepted = accepted;
        step.reason = has_reason.then_some("");
        command.check_level(step.machine.feature_level())?;
        let who = access::authenticate(&step.read(), caller, step.time.rights_ms())?;
        execute(step, &who, command)
    })
}

/// Stores the hash of the new Raft membership. The state digest then covers the membership, so a peer cannot present
/// this state with a different one.
pub fn note_membership(
    records: &mut dyn Records,
    digest: &mut StateDigest,
    hash: [u8; 32],
) -> TouchedRecords {
    let mut changes = TouchedRecords::default();
    DigestTrackingRecords::new(records, digest, &mut changes.touched).put(
        Table::Meta,
        MEMBERSHIP,
        hash.to_vec(),
    );
    changes
}

/// Audits a command without a valid command signature. The claimed caller is untrusted and is not recorded.
fn refuse_unsigned(step: &mut ApplyContext, entry: &Entry, refusal: Refusal) -> Applied {
    let outcome = Outcome::Refused(refusal);
    let draft = AuditRecordDraft {
        principal: PrincipalId::NOBODY,
        key: None,
        ..audit_draft(entry, step.index, &outcome)
    };
    audit::append(step.state, step.machine, draft);
    Applied { index: step.index, replayed: false, outcome }
}

/// Applies a command that the cluster issued itself, which needs no credential and no idempotency record. A tick is not
/// audited, but the timers that it runs are.
fn apply_cluster_command(step: &mut ApplyContext, entry: &Entry) -> Applied {
    let outcome =
        authenticate(step, entry).and_then(|who| execute(step, &who, &entry.proposal.command));
    let outcome = outcome.map_or_else(Outcome::Refused, Outcome::Done);
    let is_routine = match &outcome {
        Outcome::Done(effect) => matches!(effect, Effect::Ticked { .. }),
        // Another node's command came first and did the work, so there is nothing to audit.
        Outcome::Refused(refusal) => !refusal.is_remembered(),
    };
    if !is_routine {
        append_audit_record(step, entry, &outcome, None);
    }
    Applied { index: step.index, replayed: false, outcome }
}

/// Applies the command of a principal or a custodian, and audits it.
fn apply_client_command(step: &mut ApplyContext, entry: &Entry) -> Applied {
    // The credential may have been revoked since the node checked it. It is named before the command can remove it.
    let who = authenticate(step, entry);
    let credential = match &who {
        _ if !audits_credentials(step) => None,
        Ok(who) => who.audit_credential(),
        Err(_) => access::audit_credential(&step.read(), &entry.proposal.caller),
    };

    let applied = match who {
        Ok(who) => execute_once(step, &entry.proposal, &who),
        Err(refusal) => {
            Applied { index: step.index, replayed: false, outcome: Outcome::Refused(refusal) }
        }
    };
    // A retry has the record of its first attempt.
    if !applied.replayed {
        append_audit_record(step, entry, &applied.outcome, credential.as_ref());
    }
    applied
}

/// Executes a command, or returns the outcome of an earlier entry with the same request ID.
fn execute_once(step: &mut ApplyContext, proposal: &Proposal, who: &Authenticated) -> Applied {
    let index = step.index;
    match idempotency::recall(step.state, proposal.fingerprint()) {
        Some(Ok(first)) => return first,
        Some(Err(refusal)) => {
            return Applied { index, replayed: false, outcome: Outcome::Refused(refusal) };
        }
        None => {}
    }

    let outcome = match execute(step, who, &proposal.command) {
        Ok(effect) => Outcome::Done(effect),
        Err(refusal) => Outcome::Refused(upgrade::stored_refusal(step, &proposal.command, refusal)),
    };
    if let Outcome::Done(Effect::Waits { approval }) = outcome {
        if let Some(reason) = &proposal.reason {
            justification::record(step, approval, reason);
        }
        evidence::record_request(step, approval, &proposal.command);
    }

    // A refusal that waiting can resolve is not stored, so that a retry with the same request ID can succeed.
    let is_temporary = matches!(&outcome, Outcome::Refused(refusal) if !refusal.is_remembered());
    if !is_temporary {
        idempotency::remember(step, proposal.fingerprint(), &outcome);
    }
    Applied { index, replayed: false, outcome }
}

fn authenticate(step: &ApplyContext, entry: &Entry) -> Result<Authenticated, Refusal> {
    access::authenticate(&step.read(), &entry.proposal.caller, step.time.rights_ms())
}

fn append_audit_record(
    step: &mut ApplyContext,
    entry: &Entry,
    outcome: &Outcome,
    credential: Option<&CallerCredential>,
) {
    evidence::record_reason(step);

    let answered = approvals::repeated::as_answered(&entry.proposal.command, outcome);
    let command = answered.as_ref().unwrap_or(&entry.proposal.command);
    let draft = AuditRecordDraft { key: command.key(), ..audit_draft(entry, step.index, outcome) };
    let client_request = entry.proposal.client_request.as_ref();
    let facts = facts(step, command, matches!(outcome, Outcome::Refused(_)))
        .with_source(entry.proposal.source)
        .with_credential(credential)
        .and_some(
            AuditFacts::CORRELATION_ID,
            client_request.and_then(|client| client.correlation_id.as_ref()),
        )
        .and_some(
            AuditFacts::CLIENT_OPERATION,
            client_request.and_then(|client| client.operation.as_ref()),
        );
    let parts = step.take_held_parts();
    audit::append_with_parts(step.state, step.machine, draft, facts, parts);
}

/// Builds the audit record for a command and its outcome.
fn audit_draft<'a>(entry: &'a Entry, index: u64, outcome: &Outcome) -> AuditRecordDraft<'a> {
    let proposal = &entry.proposal;
    AuditRecordDraft {
        index,
        principal: proposal.caller.principal(),
        action: proposal.command.name(),
        key: proposal.command.key(),
        refused: match outcome {
            Outcome::Done(Effect::Waits { .. }) => Some(Reason::ApprovalRequired.as_str()),
            Outcome::Done(_) => None,
            Outcome::Refused(refusal) => Some(refusal.reason().as_str()),
        },
        request: proposal.recorded_request(),
    }
}
