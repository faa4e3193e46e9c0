//! Invariant (liveness): once all faults are healed, the cluster serves requests again.
//!
//! From the Raft paper (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014), section 2:
//! consensus systems are available "as long as any majority of the servers are operational and can communicate with
//! each other and with clients". A cluster that never responds satisfies every safety invariant, so a run is
//! meaningless unless it also shows liveness.
//!
//! Not detected: failures of operations that no probe attempts.

use crate::evidence::RunEvidence;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "it works after the heal";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    if evidence.probes.is_empty() {
        return vec![Violation::new(NAME, "nothing was tried after the heal")];
    }
    let failures = evidence.probes.iter().filter_map(|probe| {
        let failure = probe.failure.as_ref()?;
        Some(Violation::new(NAME, format!("{}: {failure}", probe.what)))
    });
    failures.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::LivenessProbeResult;
    use crate::invariants::testing::ScriptedRun;

    #[test]
    fn successful_probes_are_no_violation() {
        assert_eq!(check(&ScriptedRun::unsealed().evidence()), []);
    }

    #[test]
    fn a_failed_probe_is_detected() {
        let mut evidence = ScriptedRun::unsealed().evidence();
        let failure = Some("NO_QUORUM".to_owned());
        evidence
            .probes
            .push(LivenessProbeResult { what: "node 3 changes a key".to_owned(), failure });
        let text = "node 3 changes a key: NO_QUORUM";
        assert_eq!(check(&evidence), [Violation::new(NAME, text)]);
    }

    #[test]
    fn a_run_without_probes_is_detected() {
        let mut evidence = ScriptedRun::unsealed().evidence();
        evidence.probes.clear();
        assert_eq!(check(&evidence).len(), 1);
    }
}
