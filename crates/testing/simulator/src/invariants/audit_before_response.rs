//! Invariant: no data-plane operation returns a response before its audit record has left the process.
//!
//! From docs/ARCHITECTURE.md, invariant 12: a killed process loses no audit record for a response that it has sent.
//!
//! Not detected: wrong record contents. Also, each record of a call that its client abandoned masks one missing record.

use crate::evidence::RunEvidence;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "every use is recorded";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    evidence.unrecorded.iter().map(|what| Violation::new(NAME, what.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::ScriptedRun;

    #[test]
    fn an_answer_without_a_record_is_detected() {
        let mut evidence = ScriptedRun::unsealed().evidence();
        assert_eq!(check(&evidence), []);
        evidence.unrecorded.push("node 1: 2 operations were answered".to_owned());
        assert_eq!(check(&evidence), [Violation::new(NAME, "node 1: 2 operations were answered")]);
    }
}
