//! Invariant: the service outlasts the loss of a site exactly if the status has said so, and leadership returns to the
//! preferred site.
//!
//! From docs/operations/sites.md. `acknowledged_writes` checks that a destroyed site takes no change with it.
//!
//! Not detected: a wrong choice between `needs_promotion` and `loses_data`, and a transfer that comes too early.

use crate::evidence::RunEvidence;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "sites behave as the status says";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let outages = evidence.sites.outages.iter();
    let wrong = outages.filter(|outage| outage.has_served != (outage.forecast == "continues"));
    let wrong = wrong.map(|outage| format!("the forecast was wrong: {outage:?}"));

    let leader = evidence.sites.misplaced_leader.clone();
    wrong.chain(leader).map(|text| Violation::new(NAME, text)).collect()
}
