//! Invariant: a late approval does nothing that would be refused as a new request, and takes effect once it is safe.
//!
//! From docs/operations/members.md and docs/guide/approvals.md. The rules use none of the code that they check.
//!
//! Not detected: a change that was safe at some time between its approval and its completion, because a node can fail just
//! after the leader has asked it; and layouts in which nodes share a site.

use crate::evidence::{ClusterObservation, LateApprovalHistory, RunEvidence};
use crate::plan::{ApprovalStep, LateRequest};
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "a late approval is checked again";

/// With one voter in each site, fewer cannot outlast the loss of a site.
const VOTERS_FOR_SITES: usize = 3;

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let history = &evidence.late_approvals;
    problems(history)
        .into_iter()
        .map(|problem| Violation::new(NAME, format!("{problem}: {history:?}")))
        .collect()
}

/// Describes each rule that the history breaks.
pub fn problems(history: &LateApprovalHistory) -> Vec<String> {
    let mut found = Vec::from_iter(history.failure.clone());
    let Some((_, last)) = history.steps.last() else { return found };

    if history.steps.iter().any(|(_, seen)| !seen.unsealed.is_disjoint(&last.witnesses)) {
        found.push("a node that has held keys is a witness".to_owned());
    }
    if last.is_key_deleted && !last.is_deletion_allowed {
        found.push("the key was deleted although that was forbidden".to_owned());
    }

    let mut was_forced = false;
    for (position, (step, _)) in history.steps.iter().enumerate() {
        let ApprovalStep::Approve(LateRequest::Departure { node, force, .. }) = *step else {
            continue;
        };
        was_forced |= force;

        let problem = if last.voters.contains(&node) {
            let must_wait = history.has_sites && !force && last.voters.len() <= VOTERS_FOR_SITES;
            (!must_wait || !history.waiting.contains_key(&node))
                .then_some("still votes without a reason")
        } else {
            judge_departure(node, &history.steps[position.saturating_sub(1)..])
        };
        found.extend(problem.map(|problem| format!("node {node} {problem}")));
    }

    if history.has_sites && !was_forced && last.voters.len() < VOTERS_FOR_SITES {
        found.push("the cluster no longer outlasts the loss of a site".to_owned());
    }
    found
}

/// Judges a completed departure by the steps from the one before its approval.
fn judge_departure(
    node: u32,
    steps: &[(ApprovalStep, ClusterObservation)],
) -> Option<&'static str> {
    let last_as_voter = steps.iter().rposition(|(_, seen)| seen.voters.contains(&node))?;
    let meanwhile = || steps.iter().take(last_as_voter + 2).map(|(_, seen)| seen);

    let is_only_unsealed = |seen: &ClusterObservation| seen.unsealed.iter().eq([&node]);
    let lacks_majority = |seen: &ClusterObservation| {
        let others = || seen.voters.iter().filter(|voter| **voter != node);
        2 * others().filter(|voter| seen.up.contains(voter)).count() <= others().count()
    };

    if meanwhile().all(is_only_unsealed) {
        Some("lost its vote as the only unsealed node")
    } else {
        meanwhile().all(lacks_majority).then_some("lost its vote although the majority needed it")
    }
}
