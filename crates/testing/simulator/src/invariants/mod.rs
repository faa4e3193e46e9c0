//! The invariants that every run must satisfy, one per module. Each module documents the source of its invariant and
//! what the check cannot detect.
//!
//! Checks must never report false positives, or they would not be trusted. Where clients or members cannot know what
//! happened, a check assumes that the cluster behaved correctly.

pub mod acknowledged_writes;
pub mod audit_before_response;
pub mod audit_chain;
pub mod audit_history;
pub mod claims;
pub mod cluster_time;
pub mod deletion;
pub mod digests_equal;
pub mod dual_approval;
pub mod enough_concurrency;
pub mod erasure;
pub mod features;
pub mod idempotency;
pub mod join_tokens;
pub mod key_change_order;
pub mod late_approvals;
pub mod liveness;
mod member_state;
pub mod no_double_counted_use;
pub mod no_fatal_errors;
pub mod no_self_grant;
pub mod one_leader;
pub mod renewal;
pub mod restore;
pub mod sealed_nodes;
pub mod sites;
#[cfg(test)]
pub(crate) mod testing;
pub mod uploads;
pub mod usage_limit;
pub mod versions_contiguous;
pub mod witnesses;

use std::collections::BTreeMap;

use super::evidence::RunEvidence;
use conclave_checker as checker;
use conclave_checker::history::Operation;
use conclave_checker::violation::Violation;

/// Finds the violations of one invariant.
pub type InvariantCheck = fn(&RunEvidence) -> Vec<Violation>;

/// The name and check function of every invariant, except those of the linearizability checker.
pub const ALL: [(&str, InvariantCheck); 33] = [
    (no_fatal_errors::NAME, no_fatal_errors::check),
    (acknowledged_writes::NAME, acknowledged_writes::check),
    (idempotency::NAME, idempotency::check),
    (versions_contiguous::NAME, versions_contiguous::check),
    (deletion::NAME, deletion::check),
    (digests_equal::NAME, digests_equal::check),
    (audit_chain::NAME, audit_chain::check),
    (audit_history::NAME, audit_history::check),
    (one_leader::NAME, one_leader::check),
    (sealed_nodes::NAME, sealed_nodes::check),
    (cluster_time::NAME, cluster_time::check),
    (no_self_grant::NAME, no_self_grant::check),
    (dual_approval::NAME, dual_approval::check),
    (liveness::NAME, liveness::check),
    (enough_concurrency::NAME, enough_concurrency::check),
    (audit_before_response::NAME, audit_before_response::check),
    (no_double_counted_use::NAME, no_double_counted_use::check),
    (usage_limit::NAME, usage_limit::check),
    (renewal::NAME, renewal::check),
    (restore::NAME, restore::check),
    (erasure::NAME, erasure::check),
    (features::narrowed_bindings::NAME, features::narrowed_bindings::check),
    (features::grants::NAME, features::grants::check),
    (features::logins::NAME, features::logins::check),
    (features::objects::NAME, features::objects::check),
    (features::watch_keys::NAME, features::watch_keys::check),
    (features::derived_keys::NAME, features::derived_keys::check),
    (sites::NAME, sites::check),
    (witnesses::NAME, witnesses::check),
    (join_tokens::NAME, join_tokens::check),
    (uploads::NAME, uploads::check),
    (claims::NAME, claims::check),
    (late_approvals::NAME, late_approvals::check),
];

/// Maximum number of violations reported per invariant. Further ones are only counted.
const MAX_REPORTED_VIOLATIONS: usize = 3;

/// Checks all invariants, including linearizability, and returns the violations.
pub fn check_all(evidence: &RunEvidence) -> Vec<Violation> {
    let mut found: Vec<_> = ALL.iter().flat_map(|(_, check)| check(evidence)).collect();
    found.extend(checker::check_history(
        &evidence.history,
        key_change_order::orders(evidence).as_ref(),
    ));
    bounded(found)
}

/// Keeps only the first few violations of each invariant, since a broken cluster violates it repeatedly.
fn bounded(mut found: Vec<Violation>) -> Vec<Violation> {
    let mut counts: BTreeMap<&'static str, usize> = BTreeMap::new();
    found.retain(|violation| {
        let count = counts.entry(violation.invariant).or_default();
        *count += 1;
        *count <= MAX_REPORTED_VIOLATIONS
    });
    let more = counts.into_iter().filter(|(_, count)| *count > MAX_REPORTED_VIOLATIONS);
    found.extend(more.map(|(name, count)| {
        Violation::new(name, format!("and {} more", count - MAX_REPORTED_VIOLATIONS))
    }));
    found
}

/// Formats an operation: action, client, node, time interval and outcome.
fn told(operation: &Operation) -> String {
    let Operation { client, node, invoked, returned, action, outcome, .. } = operation;
    format!(
        "{action:?} of client {client} at node {node} ({invoked} to {returned} µs): {outcome:?}"
    )
}

#[cfg(test)]
mod tests;
