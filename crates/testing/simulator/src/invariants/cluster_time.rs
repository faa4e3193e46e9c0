//! Invariant: no single clock advances cluster time. It never exceeds what a majority of the voters' clocks have shown.
//!
//! From docs/operations/troubleshooting.md#clocks: deletion windows expire by cluster time, and a key destroyed early is lost.
//!
//! Likewise, no node records a large clock jump that the majority has not shown, since that would expire tokens. The
//! tokens in a run are valid for longer than the run lasts, so no client may be told that its token has expired.
//!
//! Not detected: a cluster time that was briefly ahead, if the clocks have caught up since.

use super::member_state::{self, MemberAuditLog};
use super::told;
use crate::evidence::{MemberFinalState, RunEvidence};
use conclave_checker::history::{Operation, Outcome};
use conclave_checker::violation::Violation;
use conclave_core::limits::TIME_STEP_MS;

/// Name of the invariant.
pub const NAME: &str = "no single clock moves the time";

/// Tolerance for stale clock samples: members poll the clocks once a minute, and one may be set back just after.
const CLOCK_SAMPLE_AGE_MS: u64 = 61_000;

/// The error reason for an expired token, which no client should see during a run.
const EXPIRED: &str = "TOKEN_EXPIRED";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let latest_ms = evidence.reached_ms + CLOCK_SAMPLE_AGE_MS;
    let is_ahead = |&(_, time_ms): &(u32, u64)| time_ms > latest_ms;
    let times =
        evidence.ends.iter().map(|end| (end.node, member_state::machine(end).cluster_time_ms));
    let ahead = times.filter(is_ahead).map(|(node, time_ms)| {
        let by_ms = time_ms - evidence.reached_ms;
        Violation::new(NAME, format!("node {node} is {by_ms} ms ahead of most wall clocks"))
    });
    let seen_ahead = |end: &MemberFinalState| {
        let chain = MemberAuditLog::of(end);
        let noted = chain.records().iter().filter(|record| record.action == "HoldTime");
        let wrong = noted.filter(|record| record.at_ms + TIME_STEP_MS > latest_ms);
        wrong
            .map(|it| Violation::new(NAME, format!("node {}: {it:?}", end.node)))
            .collect::<Vec<_>>()
    };
    let is_told = |op: &&Operation| op.outcome == Outcome::Refused(EXPIRED.to_owned());
    let expired = evidence.history.operations.iter().filter(is_told);
    let expired = expired.map(|operation| Violation::new(NAME, told(operation)));
    ahead.chain(evidence.ends.iter().flat_map(seen_ahead)).chain(expired).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::ScriptedRun;
    use conclave_checker::history::Action;

    #[test]
    fn a_time_that_most_clocks_have_not_shown_is_detected() {
        let mut script = ScriptedRun::unsealed();
        script.mutate(Action::Create(0));
        let mut evidence = script.evidence();
        let time_ms = evidence.reached_ms;
        for (reached_ms, violations) in [
            (time_ms, 0),
            (time_ms - CLOCK_SAMPLE_AGE_MS, 0),
            (time_ms - CLOCK_SAMPLE_AGE_MS - 1, 3),
        ] {
            evidence.reached_ms = reached_ms;
            assert_eq!(check(&evidence).len(), violations, "{reached_ms}");
        }
    }

    #[test]
    fn a_token_that_expires_early_is_detected() {
        let mut script = ScriptedRun::unsealed();
        script.pretend(Action::Get(0), Outcome::Refused(EXPIRED.to_owned()));
        assert_eq!(check(&script.evidence()).len(), 1);
    }
}
