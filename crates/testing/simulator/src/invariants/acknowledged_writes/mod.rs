//! Invariant: acknowledged changes are never lost, and rejected requests have no effect.
//!
//! From docs/ARCHITECTURE.md, invariant 10 ("An acknowledged command survives the loss of any minority, and kill -9 of
//! all nodes"), and the Raft paper, figure 3: Leader Completeness and State Machine Safety. docs/errors promises that a
//! rejection has no effect ("was anything changed": no). For each member at the end of a run:
//!
//! * Every acknowledged change is recorded as successful in the control-plane audit log, at exactly the log index in
//!   the response, and with the right request ID, command and key.
//! * The same holds for the index and request ID of each change that was drawn from the table of calls, including
//!   the responses to repeated requests.
//! * The result of the change exists: the key, the version or the revoked token.
//! * No definitely rejected request is recorded as successful in the audit log.
//!
//! A lagging member may lack changes acknowledged after the faults were healed, unless all members lack them.
//!
//! **When a rejection is definite.** The state machine replays the stored response for a retry, so a rejection issued
//! after the idempotency table lookup (`DECIDED_BY_THE_LOG`) is final, however often the request was sent. A rejection
//! that a node issues locally says nothing about earlier attempts, so it counts only if the request was sent once. A
//! rejection due to the credential or the request ID comes *before* the lookup and never counts: a node resends a
//! proposal that got no response, and the token may have been revoked in between.
//!
//! Not detected: loss of unacknowledged changes (which is allowed), and loss of values that later changes overwrite,
//! such as a description. `deletion` checks short-lived keys.

use super::member_state::{self, MemberAuditLog};
use super::told;
use crate::evidence::{MemberFinalState, RunEvidence};
use crate::recorder::AcknowledgedCall;
use conclave_checker::history::{Action, ObservedResponse, Operation, Outcome};
use conclave_checker::violation::Violation;
use conclave_core::audit::model::AuditRecord;
use conclave_core::ids::KeyId;
use conclave_core::state::State;
use conclave_formats::Reason;
use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

/// Name of the invariant.
pub const NAME: &str = "acknowledged is not lost";

/// Rejections that only the state machine issues, and only after a miss in the idempotency table.
const DECIDED_BY_THE_LOG: [Reason; 3] =
    [Reason::KeyState, Reason::AlreadyExists, Reason::VersionLimit];

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let Some(longest) = member_state::longest(evidence) else {
        let text = "nothing is left: no member is up at the end";
        return vec![Violation::new(NAME, text)];
    };
    let mut texts = Vec::new();
    for end in &evidence.ends {
        let chain = MemberAuditLog::of(end);
        let member = MemberAuditView { end, chain: &chain, by_index: chain.by_index() };
        let of_node = |text: String| format!("node {}: {text}", end.node);
        // The member that has applied the most entries gets no allowance for replication lag.
        let caught_up_by = if end.node == longest.node { u64::MAX } else { evidence.healed };
        texts.extend(member.lost(evidence, caught_up_by).into_iter().map(of_node));
        texts.extend(member.lost_calls(evidence, longest.applied).into_iter().map(of_node));
        texts.extend(member.unrevoked(evidence).map(of_node));
        texts.extend(member.rejected_but_applied(evidence).into_iter().map(of_node));
    }
    texts.into_iter().map(|text| Violation::new(NAME, text)).collect()
}

/// If `operation` is an acknowledged change, returns its command name in the audit log and its response.
fn acknowledged(operation: &Operation) -> Option<(&'static str, &ObservedResponse)> {
    Some((member_state::command_of(operation.action)?, operation.done()?))
}

struct MemberAuditView<'a> {
    end: &'a MemberFinalState,
    chain: &'a MemberAuditLog,
    by_index: BTreeMap<u64, &'a AuditRecord>,
}

impl MemberAuditView<'_> {
    /// Describes the acknowledged changes that this member lacks.
    fn lost(&self, evidence: &RunEvidence, caught_up_by: u64) -> Vec<String> {
        let operations = evidence.history.operations.iter();
        operations
            .filter_map(|operation| {
                let (command, answer) = acknowledged(operation)?;
                let is_on_its_way =
                    answer.index > self.end.applied && operation.returned > caught_up_by;
                if is_on_its_way || self.is_dropped(answer.index) {
                    return None;
                }
                let why = self
                    .misrecorded(evidence, operation, command, answer)
                    .or_else(|| self.unmade(operation.action, answer))?;
                Some(format!("{}, index {}: {why}", told(operation), answer.index))
            })
            .collect()
    }

    /// Describes the acknowledged changes from the table of calls that this member lacks. `newest` is the highest
    /// index that any member has applied.
    fn lost_calls(&self, evidence: &RunEvidence, newest: u64) -> Vec<String> {
        let is_lost = |call: &&AcknowledgedCall| {
            let is_on_its_way = (self.end.applied + 1..=newest).contains(&call.index);
            let record = self.by_index.get(&call.index);
            let is_recorded = record
                .is_some_and(|record| record.request == call.request && record.refused.is_none());
            !(is_recorded || is_on_its_way || self.is_dropped(call.index))
        };
        let describe = |AcknowledgedCall { path, request, index }: &AcknowledgedCall| {
            format!("{path} of request {request} was acknowledged, but not done at index {index}")
        };

        evidence.acknowledged_calls.iter().filter(is_lost).map(describe).collect()
    }

    /// Whether the audit record at `index` may have been pruned from a very long audit log.
    fn is_dropped(&self, index: u64) -> bool {
        let oldest = self.chain.records().first().map_or(0, |record| record.index);
        !self.chain.is_whole() && index < oldest
    }

    /// Describes how this member's audit log contradicts `answer`, if it does.
    fn misrecorded(
        &self,
        evidence: &RunEvidence,
        operation: &Operation,
        command: &str,
        answer: &ObservedResponse,
    ) -> Option<String> {
        let Some(record) = self.by_index.get(&answer.index) else {
            let applied = self.end.applied;
            return Some(format!("no command has this index here (applied up to {applied})"));
        };
        if operation.request.is_some_and(|request| request != record.request.0) {
            return Some(format!("that is {} of request {}", record.action, record.request));
        }
        if record.action != command {
            return Some(format!("that is {}", record.action));
        }
        if let Some(reason) = &record.refused {
            return Some(format!("it was refused here: {reason}"));
        }
        let key = match operation.action {
            Action::Short(key, _) => evidence.short.get(&key),
            action => action.key().and_then(|key| evidence.keys.get(&key)),
        };
        let is_of_another_key = key.is_some_and(|key| record.key != Some(*key));
        is_of_another_key.then(|| format!("that is about another key: {:?}", record.key))
    }

    /// Describes the key or version that an acknowledged command wrote but this member lacks, if any.
    fn unmade(&self, action: Action, answer: &ObservedResponse) -> Option<String> {
        action.key()?;
        let id = self.by_index.get(&answer.index)?.key?;
        let Some(key) = member_state::key(self.end, id) else {
            return Some(format!("key {id} does not exist"));
        };
        if key.changed_at < answer.index {
            return Some(format!("the last change of key {id} is of index {}", key.changed_at));
        }
        let makes_version = matches!(action, Action::Create(_) | Action::Rotate(_));
        let is_there = || {
            let number = self.version_made(id, answer.index);
            let versions = member_state::versions(self.end, id);
            versions.iter().any(|version| {
                let is_it = number.is_none_or(|number| version.version == number);
                is_it && version.changed_at >= answer.index
            })
        };
        (makes_version && !is_there()).then(|| format!("key {id} has no version of this index"))
    }

    /// Returns the number of the version that the command at `index` created, or `None` if the start of the audit log
    /// has been pruned.
    fn version_made(&self, id: KeyId, index: u64) -> Option<u32> {
        let makes = ["CreateKey", "RotateKey", "ScheduledRotation"];
        let made = self.chain.done().filter(|record| {
            let is_before = record.key == Some(id) && record.index <= index;
            is_before && makes.contains(&record.action.as_str())
        });
        if self.chain.is_whole() { u32::try_from(made.count()).ok() } else { None }
    }

    /// Reports a violation if this member has fewer revoked tokens than clients have revoked. Only counts are compared,
    /// because only the clients know the token numbers.
    fn unrevoked(&self, evidence: &RunEvidence) -> Option<String> {
        let revoked = evidence.history.operations.iter().filter_map(|operation| {
            let Action::Revoke(token) = operation.action else { return None };
            let is_here = operation.done()?.index <= self.end.applied;
            is_here.then_some(token)
        });
        let revoked: BTreeSet<_> = revoked.collect();
        let here = State(&self.end.records).tokens(None, usize::MAX);
        let here = here.iter().filter(|token| token.revoked).count();
        (here < revoked.len()).then(|| format!("{} tokens were revoked, {here} are", revoked.len()))
    }

    /// Describes the requests that were definitely rejected but took effect anyway.
    fn rejected_but_applied(&self, evidence: &RunEvidence) -> Vec<String> {
        let done: BTreeMap<Uuid, u64> =
            self.chain.done().map(|record| (record.request.0, record.index)).collect();
        let refused = evidence.history.operations.iter().filter(|op| is_certainly_refused(op));
        refused
            .filter_map(|operation| {
                let index = done.get(&operation.request?)?;
                Some(format!("{} was done at log index {index}", told(operation)))
            })
            .collect()
    }
}

/// Whether an operation was rejected in a way that rules out any past or future effect.
fn is_certainly_refused(operation: &Operation) -> bool {
    let Outcome::Refused(text) = &operation.outcome else { return false };
    // An error without a stable reason guarantees nothing.
    let reason = Reason::ALL.iter().find(|reason| reason.as_str() == text);
    reason.is_some_and(|reason| {
        let is_of_all_attempts = operation.attempts == 1 || DECIDED_BY_THE_LOG.contains(reason);
        is_of_all_attempts && !member_state::is_about_this_attempt_only(*reason)
    })
}

#[cfg(test)]
mod tests;
