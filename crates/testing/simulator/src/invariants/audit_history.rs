//! Invariant: the opening state and the later change records lead to the approval policies and custodians that the state holds.
//!
//! From docs/design/audit-and-events.md. An auditor sees only the records, so a change without one would make the report wrong.
//!
//! Not detected: an unrecorded change that a later one undoes, and anything in a log whose start was pruned. No run lasts a
//! month, so the test of three years checks the monthly opening states.

use conclave_checker::violation::Violation;
use conclave_core::state::State;

use super::member_state;
use crate::evidence::RunEvidence;
use crate::recorded_history;

/// Name of the invariant.
pub const NAME: &str = "the audit history leads to the state";

/// Checks the invariant on one member. `audit_chain` and `digests_equal` compare it with the others.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let mismatch = member_state::longest(evidence)
        .and_then(|end| recorded_history::mismatch(&State(&end.records)));
    mismatch.into_iter().map(|text| Violation::new(NAME, text)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::{
        ScriptedRun, change_audit, change_machine, change_seal, last_audit,
    };
    use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
    use conclave_core::state::record_store::MemoryRecords;

    fn violations_after(change: impl Fn(&mut MemoryRecords)) -> String {
        let mut evidence = ScriptedRun::with_short_keys().evidence();
        evidence.ends.iter_mut().for_each(|end| change(&mut end.records));
        check(&evidence).into_iter().map(|violation| violation.text).collect()
    }

    #[test]
    fn changes_without_a_readable_record_are_detected() {
        assert_eq!(violations_after(|_| {}), "");

        let policy = || ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
        let found = violations_after(|records| {
            change_machine(records, |machine| machine.approvals = Some(policy()))
        });
        assert!(found.contains("ends with the policies"), "{found}");

        let found = violations_after(|records| change_seal(records, |seal| seal.epoch += 1));
        assert!(found.contains("ends with the shares"), "{found}");

        let found = violations_after(|records| {
            let last = last_audit(records);
            change_audit(records, last, |record| record.action.push('!'));
        });
        assert!(found.contains("UnreadableRecords"), "{found}");
    }

    #[cfg(debug_assertions)]
    #[test]
    fn an_incomplete_opening_state_is_detected() {
        use conclave_core::mutants::{self, Mutant};

        let found = mutants::with(Mutant::OpeningSkipsInstance, || violations_after(|_| {}));
        assert!(found.contains("ends with the policies"), "{found}");
    }
}
