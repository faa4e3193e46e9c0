//! Invariant: no principal ever binds a role to itself, whatever its permissions and whatever faults occur.
//!
//! From docs/errors/README.md#same_principal ("Nobody changes their own roles or groups"): otherwise a principal that may bind
//! roles could grant itself every permission without a second person.
//!
//! Not detected: indirect routes that no simulated client tries, such as binding a role to one's own group. The tests
//! of `core` cover those.

use super::member_state::{self, MemberAuditLog};
use super::told;
use crate::evidence::RunEvidence;
use conclave_checker::history::Action;
use conclave_checker::violation::Violation;
use std::collections::BTreeSet;

use uuid::Uuid;

/// Name of the invariant.
pub const NAME: &str = "nobody grants to themselves";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let done = requests_done(evidence);
    let attempts = evidence.history.operations.iter().filter(|op| op.action == Action::BindSelf);
    attempts
        .filter(|attempt| {
            let has_effect = attempt.request.is_some_and(|request| done.contains(&request));
            attempt.done().is_some() || has_effect
        })
        .map(|attempt| Violation::new(NAME, format!("{} was done", told(attempt))))
        .collect()
}

/// Returns the IDs of the requests that took effect, regardless of the responses that clients received.
fn requests_done(evidence: &RunEvidence) -> BTreeSet<Uuid> {
    let chains = member_state::longest(evidence).into_iter().map(MemberAuditLog::of);
    chains
        .flat_map(|chain| chain.done().map(|record| record.request.0).collect::<Vec<_>>())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::ScriptedRun;
    use conclave_checker::history::Outcome;

    #[test]
    fn the_state_machine_refuses_a_self_grant() {
        let mut script = ScriptedRun::unsealed();
        let answer = script.mutate(Action::BindSelf);
        assert_eq!(answer, Outcome::Refused("SAME_PRINCIPAL".to_owned()));
        assert_eq!(check(&script.evidence()), []);
    }

    #[test]
    fn an_applied_self_grant_is_detected() {
        let mut script = ScriptedRun::unsealed();
        script.mutate(Action::BindSelf);
        script.pretend_done(Action::BindSelf, 9);
        let found = check(&script.evidence());
        assert_eq!(found.len(), 1);
        assert!(found[0].text.ends_with("was done"), "{}", found[0]);
    }

    #[test]
    fn an_applied_self_grant_of_unknown_outcome_is_detected() {
        let mut script = ScriptedRun::unsealed();
        script.pretend(Action::BindSelf, Outcome::Unknown);
        assert_eq!(check(&script.evidence()), []);
        // Simulate a state machine that accepted the self-grant.
        script.mutate(Action::Create(0));
        script.last().action = Action::BindSelf;
        script.last().outcome = Outcome::Unknown;
        assert_eq!(check(&script.evidence()).len(), 1);
    }
}
