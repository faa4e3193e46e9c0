//! Invariant: a node with a join token never founds a cluster, and joins the token's cluster once it can find that.
//!
//! From docs/operations/members.md.
//!
//! Not detected: mistakes in how `node` and `rejoin` read and store the token.

use crate::evidence::RunEvidence;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "a join token leads only to its cluster";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    evidence.sites.failed_rejoin.iter().map(|text| Violation::new(NAME, text.clone())).collect()
}
