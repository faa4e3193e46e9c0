//! Tests that usage limits, rekeys and restores run deterministically, and that their invariants catch bugs.

use conclave_simulator::plan::{
    Fault, MaintenancePlan, PlannedBackups, PlannedRenewal, RenewalKind, ScheduledFault,
    SimulationPlan,
};
use conclave_simulator::run::run;

/// A short run. After the backup, node 3 misses enough entries to need a snapshot, and all nodes lose power during
/// the rekey.
fn plan() -> SimulationPlan {
    SimulationPlan {
        seed: 5,
        voters: 3,
        learners: 0,
        clients: 3,
        keys: 3,
        log_kept: 16,
        safety_ms: 9_000,
        liveness_ms: 15_000,
        readmission: false,
        maintenance: MaintenancePlan {
            usage_limit: Some(20),
            renewals: vec![PlannedRenewal { at_ms: 3_000, kind: RenewalKind::Rekey }],
            backups: Some(PlannedBackups { from_ms: 1_000, until_ms: 2_000 }),
            erasure: None,
        },
        sites: Default::default(),
        offsite: None,
        late_approvals: None,
        stay_down: Vec::new(),
        faults: vec![
            ScheduledFault { at_ms: 2_500, fault: Fault::Split { side: vec![3], for_ms: 2_000 } },
            ScheduledFault {
                at_ms: 5_500,
                fault: Fault::Crash { nodes: vec![1, 2, 3], down_ms: 200 },
            },
        ],
    }
}

#[test]
fn a_run_reaches_limits_rekeys_and_restores_repeatably() {
    let report = run(&plan(), false);
    assert_eq!(report.violations, []);
    let counts = report.maintenance.as_ref().unwrap();
    assert!(counts.versions_at_limit >= 2, "{report}");
    assert_eq!((counts.rekeys, counts.wrapping_keys_retired), (1, 1), "{report}");
    assert!(counts.decrypted_after_renewals >= 10, "{report}");
    assert!(counts.decrypted_after_restore >= 3, "{report}");
    assert_eq!(run(&SimulationPlan::from_json(&plan().to_json()).unwrap(), false), report);
}

#[cfg(debug_assertions)]
#[test]
fn each_invariant_catches_a_mutant() {
    use conclave_core::mutants::{self, Mutant};
    use conclave_simulator::invariants::{renewal, restore, usage_limit};

    for (mutant, invariant) in [
        (Mutant::BlocksCountOnce, usage_limit::NAME),
        (Mutant::SwitchesEarly, renewal::NAME),
        (Mutant::PurgedComesBack, restore::NAME),
    ] {
        let report = mutants::with(mutant, || run(&plan(), false));
        let is_caught = report.violations.iter().any(|found| found.invariant == invariant);
        assert!(is_caught, "{}: {report}", mutant.name());
    }
}
