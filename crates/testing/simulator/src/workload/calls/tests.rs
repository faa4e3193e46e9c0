use std::collections::BTreeSet;

use conclave_testkit::trace::Trace;
use serde_json::json;

use super::call::{Call, DESCRIPTORS};
use super::client::{Actor, Interruption};
use super::coverage::CallCoverage;
use super::table::Row;
use super::*;
use crate::cluster::SimCluster;
use crate::evidence::CallCounts;
use crate::plan::{MaintenancePlan, OffsitePlan, SimulationPlan};
use crate::recorder::HistoryRecorder;
use crate::workload::custodians;

/// Returns a client of a healthy single-node cluster, and the recorder to which it reports.
async fn healthy_client(offsite: Option<OffsitePlan>) -> (CallClient, HistoryRecorder) {
    let maintenance = MaintenancePlan::default();
    let plan = SimulationPlan {
        voters: 1,
        learners: 0,
        keys: 3,
        maintenance,
        offsite,
        ..SimulationPlan::from_seed(1)
    };
    let trace = Trace::new(false);
    let cluster = SimCluster::new(&plan, trace.clone());
    let recorder = HistoryRecorder::new(trace);
    cluster.form().await;

    let secrets = custodians::initialize(&cluster, 1).await;
    let mut custodians = Custodians::new(&cluster, &recorder, secrets.shares, SeededRng::new(1));
    custodians.unseal_all().await;

    let workload = Workload::prepare(&cluster, &recorder, &secrets.admin, SeededRng::new(2)).await;
    let mut calls = DrawnCalls::prepare(&workload, &custodians).await;
    (calls.client(CLIENTS.start, &RunningFlag::new()), recorder)
}

/// Returns the calls of the selected rows that have no success in `counts`.
fn without_success(counts: &CallCounts, is_selected: impl Fn(Row) -> bool) -> Vec<Call> {
    let selected = Call::ALL.iter().copied().filter(|call| is_selected(table::row(*call)));
    selected.filter(|call| counts.get(call.path()).is_none_or(|count| *count == 0)).collect()
}

/// Runs every generator, and returns the hashes of the traces.
async fn run_all_generators() -> [blake3::Hash; 2] {
    let (with_bucket, others) =
        table::generators().into_iter().partition(|generator| generator.name == "sites::claim");

    [
        run_generators(with_bucket, SimulationPlan::from_seed(3).offsite, 2).await,
        run_generators(others, None, 101).await,
    ]
}

/// Runs generators on a new cluster with each change sent twice, and returns the hash of the trace.
async fn run_generators(
    generators: Vec<Generator>,
    offsite: Option<OffsitePlan>,
    min_changes: usize,
) -> blake3::Hash {
    let (mut client, recorder) = healthy_client(offsite).await;
    client.repeat_percent = 100;

    let mut failures = Vec::new();
    for Generator { name, run } in generators {
        client.cluster().take_call_counts();
        let result = run(&mut client).await;

        let is_own = |row| matches!(row, Row::Generated(generator) if generator.name == name);
        let missing = without_success(&client.cluster().take_call_counts(), is_own);
        if result.is_err() || !missing.is_empty() {
            failures.push(format!("{name}: {result:?}, without success: {missing:?}"));
        }
    }

    let recorded = recorder.take();
    failures.extend(recorded.absurd);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(recorded.acknowledged_calls.len() >= min_changes);
    for pair in recorded.acknowledged_calls.chunks(2) {
        assert_eq!(pair[0].index, pair[1].index, "a repeated request has a new effect: {pair:?}");
    }

    client.cluster().kill(1);
    client.cluster().trace().hash()
}

#[test]
fn every_generated_call_succeeds_deterministically_and_can_be_retried() {
    let hashes = [(); 2].map(|()| crate::run::seeded_runtime(1).block_on(run_all_generators()));

    assert_eq!(hashes[0], hashes[1]);
}

#[tokio::test(start_paused = true)]
async fn a_missing_object_and_a_wrong_value_are_violations() {
    let (mut client, recorder) = healthy_client(None).await;

    let result = client.send(Actor::Manager, Call::GetKey, json!({"key": "lost"})).await;
    client.check("the limit", &json!(100), 50);
    client.check_length("grants", &json!([]), 1);

    assert_eq!(result, Err(Interruption::Refused(Call::GetKey, "NOT_FOUND".to_owned())));
    let expected = [
        "client 900 at node 1: a valid GetKey is refused with NOT_FOUND",
        "client 900 at node 1: the limit is 100 instead of 50",
        "client 900 at node 1: the number of grants is 0 instead of 1",
    ];
    assert_eq!(recorder.take().absurd, expected);
}

/// The generated list has only the unary RPCs, so a new streaming RPC would compile without a row.
#[test]
fn the_table_has_every_method_of_the_public_services() {
    let mut defined = BTreeSet::new();
    // Only development nodes serve `Bench`.
    for service in DESCRIPTORS.services().filter(|service| service.name() != "Bench") {
        for method in service.methods() {
            defined.insert(format!("/{}/{}", service.full_name(), method.name()));
        }
    }

    let listed: BTreeSet<_> = Call::ALL.iter().map(|call| call.path().to_owned()).collect();
    assert_eq!(listed, defined);
}

#[test]
fn coverage_names_the_calls_that_no_run_has_sent_or_completed() {
    let mut first: CallCounts = Call::ALL.iter().map(|call| (call.path(), 1)).collect();
    first.remove(Call::Init.path());
    first.remove(Call::CreateGrant.path());
    first.insert(Call::Mac.path(), 0);
    let second = CallCounts::from([(Call::CreateGrant.path(), 1), (Call::Mac.path(), 2)]);

    let partial = CallCoverage::of([&first].into_iter());
    assert!(!partial.is_complete());
    let gaps = " exempt\n  never sent: CreateGrant (generator access::grants)\n  \
        never succeeded: Mac (generator crypto::macs)";
    assert!(partial.to_string().ends_with(gaps), "{partial}");

    assert!(CallCoverage::of([&first, &second].into_iter()).is_complete());

    first.remove(Call::Seal.path());
    let missed = CallCoverage::of([&first].into_iter()).missed_by_dedicated_clients();
    assert_eq!(missed, [Call::Seal.path()]);
}
