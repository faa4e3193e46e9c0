//! Runs only the features' clients on a cluster, to show that each invariant catches its mutant.

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_core::mutants::{self, Mutant};
use conclave_core::ports::replica::Replica;
use conclave_testkit::SeededRng;
use conclave_testkit::trace::Trace;
use tokio::time::sleep;

use super::tests::quiet_run;
use super::{grants, logins, narrowed_bindings, objects, watch_keys};
use crate::cluster::{PROGRESS_TIMEOUT, SimCluster};
use crate::feature_history::FeatureHistories;
use crate::net::RunningFlag;
use crate::plan::SimulationPlan;
use crate::recorder::HistoryRecorder;
use crate::run::seeded_runtime;
use crate::workload::Workload;
use crate::workload::custodians::{self, Custodians};
use crate::workload::features::FeatureClients;

/// Long enough for the streams to open, and over before the first change.
const HEALTHY_TIME: Duration = Duration::from_millis(90);
/// Long enough for the first two changes of each script, even if they wait for the partitioned node.
const PARTITION_TIME: Duration = Duration::from_secs(7);

#[test]
fn the_product_violates_no_invariant() {
    assert_eq!(violated_invariants(3), [""; 0]);
}

#[test]
fn each_mutant_violates_only_the_invariant_of_its_feature() {
    for (mutant, voters, invariant) in [
        (Mutant::StaleRestriction, 1, narrowed_bindings::NAME),
        (Mutant::ReplacedPolicyStays, 1, grants::NAME),
        (Mutant::LoginRevocationsNotLoaded, 1, logins::NAME),
        (Mutant::StaleObjectIndex, 1, objects::NAME),
        (Mutant::WatchSkipsBarrier, 3, watch_keys::NAME),
    ] {
        let violated = mutants::with(mutant, || violated_invariants(voters));
        assert_eq!(violated, [invariant], "{}", mutant.name());
    }
}

fn violated_invariants(voters: u32) -> Vec<&'static str> {
    let mut run = quiet_run();
    run.plan.voters = voters;
    run.features = seeded_runtime(run.plan.seed).block_on(histories(&run.plan));

    let checks =
        [narrowed_bindings::check, grants::check, logins::check, objects::check, watch_keys::check];
    checks.iter().filter_map(|check| Some(check(&run).first()?.invariant)).collect()
}

/// Runs the clients while node 3, if there is one, is partitioned. Node 1 restarts before the final probes.
async fn histories(plan: &SimulationPlan) -> FeatureHistories {
    let cluster = SimCluster::new(plan, Trace::new(false));
    let recorder = HistoryRecorder::new(cluster.trace().clone());
    cluster.form().await;
    let secrets = custodians::initialize(&cluster, 1).await;
    let mut custodians = Custodians::new(&cluster, &recorder, secrets.shares, SeededRng::new(1));
    custodians.unseal_all().await;
    let workload = Workload::prepare(&cluster, &recorder, &secrets.admin, SeededRng::new(2)).await;

    let going = RunningFlag::new();
    let clients = FeatureClients::start(&workload, &going).await;
    sleep(HEALTHY_TIME).await;
    cluster.net().split(&BTreeSet::from([3]));
    sleep(PARTITION_TIME).await;
    cluster.net().heal_all();
    going.end();

    cluster.stop(1).await;
    cluster.start(1).await;
    for life in cluster.up() {
        life.raft.read_barrier(PROGRESS_TIMEOUT).await.unwrap();
    }
    custodians.unseal_all().await;

    let (histories, progress) = clients.finish().await;
    cluster.dismantle();
    assert_eq!(progress.failure, None);
    histories
}
