//! Checks the rows of the table of calls that name a dedicated client.

use conclave_simulator::plan::{
    Fault, MaintenancePlan, PlannedRenewal, RenewalKind, ScheduledFault, SimulationPlan,
};
use conclave_simulator::run::run;
use conclave_simulator::workload::calls::coverage::CallCoverage;

#[test]
fn dedicated_clients_send_their_calls_under_faults() {
    let faults = [
        (6_000, Fault::TransferLeader),
        (6_500, Fault::LoseDisk { node: 3, down_ms: 200 }),
        (8_000, Fault::ClocksAhead { by_ms: 7_200_000 }),
        (11_500, Fault::Seal),
    ];
    let renewals = vec![PlannedRenewal { at_ms: 0, kind: RenewalKind::Rekey }];
    let plan = SimulationPlan {
        voters: 3,
        learners: 0,
        clients: 3,
        keys: 3,
        safety_ms: 12_000,
        maintenance: MaintenancePlan { renewals, ..MaintenancePlan::default() },
        stay_down: Vec::new(),
        faults: faults.map(|(at_ms, fault)| ScheduledFault { at_ms, fault }).into(),
        late_approvals: None,
        ..SimulationPlan::from_seed(1)
    };

    let report = run(&plan, false);

    assert_eq!(report.violations, []);
    let coverage = CallCoverage::of([&report.calls_under_faults].into_iter());
    assert!(coverage.missed_by_dedicated_clients().is_empty(), "{coverage}");
}
