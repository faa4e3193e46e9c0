//! Invariant: a claimed cluster serves, uploads and raises an alarm, and a clearance ends only the claim that it names.
//!
//! From docs/operations/recovery.md.
//!
//! Not detected: an alarm that is missing only while faults are injected.

use crate::evidence::RunEvidence;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "a claim is reported until it is cleared";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    evidence.sites.mishandled_claim.iter().map(|text| Violation::new(NAME, text.clone())).collect()
}
