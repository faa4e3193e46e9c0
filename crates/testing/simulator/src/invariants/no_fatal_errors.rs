//! Invariant: no node stops or fails to start without cause, no task panics, and no client receives an impossible
//! response or an internal error.
//!
//! The converse of invariants 5 and 11 in docs/ARCHITECTURE.md: a node stops itself on a non-deterministic failure
//! during apply, or when it cannot make a write durable. With a healthy disk neither can happen, regardless of crashes,
//! clocks and the network. RFC 8452 guarantees that a ciphertext decrypts to its original plaintext or not at all.
//!
//! Not detected: a node that hangs without stopping. `live` detects that after the faults are healed.

use super::told;
use crate::evidence::{IncarnationRecord, NodeStopReason, RunEvidence};
use conclave_checker::history::{Operation, Outcome};
use conclave_checker::violation::Violation;
use conclave_testkit::trace::Micros;

/// Name of the invariant.
pub const NAME: &str = "nobody dies";

/// The error reason that a node returns when it finds one of its own invariants broken.
const ALARM: &str = "INTERNAL";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let deaths = evidence.lives.iter().filter_map(death).map(|(node, at, reason)| {
        format!("node {node} ended itself at {at} µs without cause: {reason}")
    });
    let panics = evidence.panics.iter().map(|panic| format!("a panic: {panic}"));
    let absurd = evidence.absurd.iter().map(|what| format!("this can never be: {what}"));
    let is_alarm = |op: &&Operation| op.outcome == Outcome::Refused(ALARM.to_owned());
    let alarms = evidence.history.operations.iter().filter(is_alarm).map(told);
    deaths
        .chain(panics)
        .chain(absurd)
        .chain(alarms)
        .map(|text| Violation::new(NAME, text))
        .collect()
}

fn death(life: &IncarnationRecord) -> Option<(u32, Micros, &str)> {
    match &life.ended {
        Some((at, NodeStopReason::Fatal { reason, excused: false })) => {
            Some((life.node, *at, reason))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::ScriptedRun;
    use conclave_checker::history::Action;

    fn fatal(excused: bool) -> NodeStopReason {
        NodeStopReason::Fatal { reason: "a sync failed".to_owned(), excused }
    }

    #[test]
    fn crashes_stops_and_excused_ends_are_no_deaths() {
        let mut evidence = ScriptedRun::unsealed().evidence();
        for end in [NodeStopReason::Crashed, NodeStopReason::Stopped, fatal(true)] {
            evidence.lives.push(IncarnationRecord { node: 2, started: 5, ended: Some((9, end)) });
        }
        assert_eq!(check(&evidence), []);
    }

    #[test]
    fn a_death_without_cause_is_detected() {
        let mut evidence = ScriptedRun::unsealed().evidence();
        evidence.lives.push(IncarnationRecord {
            node: 2,
            started: 5,
            ended: Some((9, fatal(false))),
        });
        let found = check(&evidence);
        assert_eq!(found.len(), 1);
        let text = "node 2 ended itself at 9 µs without cause: a sync failed";
        assert_eq!(found[0], Violation::new(NAME, text));
    }

    #[test]
    fn a_node_that_finds_an_invariant_broken_is_detected() {
        let mut script = ScriptedRun::unsealed();
        script.pretend(Action::Get(0), Outcome::Refused(ALARM.to_owned()));
        assert_eq!(check(&script.evidence()).len(), 1);
    }

    #[test]
    fn panics_and_absurd_answers_are_detected() {
        let mut evidence = ScriptedRun::unsealed().evidence();
        evidence.panics.push("index out of bounds (at a.rs:1)".to_owned());
        evidence.absurd.push("node 1 decrypted key 0 to something else".to_owned());
        let found = check(&evidence);
        assert_eq!(found.len(), 2);
        assert!(found[0].text.contains("a.rs:1"));
        assert!(found[1].text.contains("something else"));
    }
}
