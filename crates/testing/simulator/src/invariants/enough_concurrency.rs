//! Invariant: a run has enough concurrent operations on the same key to be meaningful.
//!
//! This is a requirement on the simulator itself. A history without concurrency cannot expose races, so a run in which
//! fewer than a fifth of the operations overlap is an error rather than a pass (Kingsbury, "Jepsen": a history without
//! concurrency tests nothing).
//!
//! Not detected: whether the overlapping operations were the ones that matter.

use crate::evidence::RunEvidence;
use conclave_checker::concurrency_stats::ConcurrencyStats;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "operations overlap";

/// Minimum percentage of key operations that must overlap another client's operation.
pub const MIN_OVERLAP_PERCENT: f64 = 20.0;

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let overlap = ConcurrencyStats::of(&evidence.history);
    if overlap.overlap_percent() >= MIN_OVERLAP_PERCENT {
        return Vec::new();
    }
    vec![Violation::new(NAME, format!("only {overlap}; {MIN_OVERLAP_PERCENT} % are the least"))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::ScriptedRun;
    use conclave_checker::history::Action;

    /// Builds a run of ten sequential reads, and shifts `pairs` pairs of them so that they overlap.
    fn evidence(pairs: usize) -> RunEvidence {
        let mut script = ScriptedRun::unsealed();
        for _ in 0..10 {
            script.get(0);
        }
        let mut evidence = script.evidence();
        let reads = &mut evidence.history.operations;
        reads.retain(|operation| operation.action == Action::Get(0));
        for pair in reads.chunks_mut(2).take(pairs) {
            pair[1].invoked = pair[0].invoked;
        }
        evidence
    }

    #[test]
    fn a_fifth_of_the_operations_overlapping_is_enough() {
        assert_eq!(check(&evidence(1)), []);
        assert_eq!(check(&evidence(5)), []);
    }

    #[test]
    fn a_run_of_single_operations_is_detected() {
        let found = check(&evidence(0));
        assert_eq!(found.len(), 1);
        assert!(found[0].text.starts_with("only 10 operations, 0.0 % overlap"), "{}", found[0]);
    }

    #[test]
    fn a_run_without_operations_is_detected() {
        let mut evidence = evidence(5);
        evidence.history.operations.clear();
        assert_eq!(check(&evidence).len(), 1);
    }
}
