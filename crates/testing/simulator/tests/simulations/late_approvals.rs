//! Tests that late approvals are checked again, and that the invariant catches a cluster that skips the checks.

use conclave_simulator::invariants::late_approvals::problems;
use conclave_simulator::plan::ApprovalStep::*;
use conclave_simulator::plan::LateRequest::{self, Deletion, Departure, Witness};
use conclave_simulator::plan::{LateApprovalPlan, SimulationPlan};
use conclave_simulator::run::run_late_approvals as run;
use conclave_testkit::scale;

const REMOVAL: LateRequest = Departure { node: 3, removes: true, force: false };
const DEMOTION: LateRequest = Departure { node: 2, removes: false, force: false };

/// Each request has become unsafe when it is approved.
fn plan() -> LateApprovalPlan {
    let steps = [
        [Request(Witness), Request(Deletion), Join, Request(REMOVAL), Request(DEMOTION)].as_slice(),
        &[ForbidDeletion, Seal, Approve(Deletion)],
        &[RestartAllBut(3), Approve(REMOVAL), Repair],
        &[Approve(DEMOTION), Approve(Witness)],
    ];
    LateApprovalPlan { preset: "dual-control".to_owned(), has_sites: true, steps: steps.concat() }
}

#[test]
fn an_unsafe_change_waits_until_the_cluster_is_repaired() {
    let mut history = run(1, &plan());

    assert!(problems(&history).is_empty(), "{history:?}");
    let (_, approved) = history.steps.iter().find(|(step, _)| *step == Approve(REMOVAL)).unwrap();
    assert_eq!((&approved.unsealed, &approved.voters), (&[3].into(), &[1, 2, 3, 4].into()));
    assert_eq!(history.steps.last().unwrap().1.voters, [1, 2, 4].into());
    assert!(history.waiting[&2].contains("would stop the service"), "{history:?}");

    // No mutant breaks these two rules.
    history.waiting.clear();
    history.steps.iter_mut().for_each(|(_, seen)| seen.up = [1, 3].into());
    assert_eq!(
        problems(&history),
        [
            "node 3 lost its vote although the majority needed it",
            "node 2 still votes without a reason"
        ]
    );
}

#[cfg(debug_assertions)]
#[test]
fn each_mutant_that_skips_the_checks_is_caught() {
    use conclave_core::mutants::{self, Mutant};

    let caught = |mutant| problems(&mutants::with(mutant, || run(1, &plan())));
    assert_eq!(
        caught(Mutant::LeaderSkipsChecks),
        [
            "node 3 lost its vote as the only unsealed node",
            "the cluster no longer outlasts the loss of a site"
        ]
    );
    assert_eq!(
        caught(Mutant::TrustsOldChecks),
        [
            "a node that has held keys is a witness",
            "the key was deleted although that was forbidden"
        ]
    );
}

#[test]
fn generated_steps_break_no_rule() {
    let failures = (1..=scale::pick(1, 200)).filter_map(|seed| {
        let history = run(seed, &SimulationPlan::from_seed(seed).late_approvals.unwrap());
        let found = problems(&history);
        (!found.is_empty()).then(|| format!("seed {seed}: {found:?} in {history:?}\n"))
    });

    let failures = String::from_iter(failures);
    assert!(failures.is_empty(), "{failures}");
}
