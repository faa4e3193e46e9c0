//! Adds a node, promotes it to voter and removes another, killing the leader at a random moment in each step.

use std::path::Path;
use std::thread;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Failure, Result, require};
use crate::scale::generator;
use crate::sdk::ClusterConnector;
use crate::wait::sleep_for;
use crate::workload::block_on;
use crate::workload::history_check::{HistoryCheckCounts, settle};
use crate::workload::lifecycle::{LifecycleWorkload, LifecycleWorkloadConfig};

const CLIENTS: u32 = 4;
/// Maximum delay before the kill. It spans the leader's few reconciliation passes, so the kill can hit any phase.
const KILLED_WITHIN_MS: u64 = 1_000;

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let rounds = context.scale.pick(2, 20);
    let mut dice = generator(context.seed, 1);
    let mut cluster = Cluster::builder(&context.binary).readmits().start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    let operator = cluster.create_operator()?;
    let mut voters = cluster.ids();
    let mut tally = HistoryCheckCounts::default();
    for round in 0..rounds {
        let prefix = format!("members{round}");
        let leaves = *voters.choose(&mut dice).expect("three nodes vote");
        let stay: Vec<u32> = voters.iter().copied().filter(|id| *id != leaves).collect();
        let plan = LifecycleWorkloadConfig {
            clients: CLIENTS,
            prefix: prefix.clone(),
            seed: context.seed.wrapping_add(round),
            timeout: Duration::from_secs(3),
        };
        let load = LifecycleWorkload::start(ClusterConnector::new(&cluster, &stay), plan);
        let changed = one_replaced(&mut cluster, &operator, &voters, leaves, &mut dice);
        let history = load.stop()?;
        let found = changed.and_then(|newcomer| {
            voters = [&stay[..], &[newcomer]].concat();
            history.save(&cluster.dir().join(format!("{prefix}.jsonl")))?;
            let found =
                block_on(settle(&ClusterConnector::new(&cluster, &voters), &history, &prefix))?;
            cluster.digests_agree(&voters)?;
            Ok(found)
        });
        let found = found
            .map_err(|failure| cluster.with_logs(failure.context(format!("round {round}"))))?;
        tally = tally.plus(found);
    }
    require(tally.acknowledged > 0, || "nothing was acknowledged".to_owned())?;
    let mut report = ScenarioReport::default();
    report.count("replaced", rounds);
    report.count("leaders_killed", 3 * rounds);
    report.count("keys", tally.keys as u64);
    report.count("acknowledged", tally.acknowledged as u64);
    Ok(report)
}

/// Adds and promotes a new node, then removes node `leaves`. Returns the new node's id.
fn one_replaced(
    cluster: &mut Cluster,
    operator: &Path,
    voters: &[u32],
    leaves: u32,
    dice: &mut StdRng,
) -> Result<u32> {
    let stay: Vec<u32> = voters.iter().copied().filter(|id| *id != leaves).collect();
    let operator = cluster.cli_for(&stay).token(operator);
    let newcomer = cluster.invite_next(&operator, stay[0])?;
    cluster.node(newcomer).spawn()?;
    let leader = leader_dies(cluster, voters, dice, || Ok(()))?;
    comes_back(cluster, leader)?;
    cluster.wait_member(&operator, newcomer, "learner")?;

    let id = newcomer.to_string();
    let promote = || operator.ok(&["operator", "members", "promote", &id]).map(drop);
    let leader = leader_dies(cluster, voters, dice, promote)?;
    comes_back(cluster, leader)?;
    cluster.wait_member(&operator, newcomer, "voter")?;

    let id = leaves.to_string();
    let remove = || operator.ok(&["operator", "members", "remove", &id, "--yes"]).map(drop);
    let leader = leader_dies(cluster, &[voters, &[newcomer]].concat(), dice, remove)?;
    if leader != leaves {
        comes_back(cluster, leader)?;
    }
    cluster.wait_gone(&operator, leaves)?;
    if cluster.node(leaves).is_running() {
        cluster.node(leaves).kill9()?;
    }
    cluster.wait_unsealed(&[&stay[..], &[newcomer]].concat())?;
    Ok(newcomer)
}

/// Kills the leader while `change` runs, which must still succeed. Returns the killed node's id.
fn leader_dies(
    cluster: &mut Cluster,
    voters: &[u32],
    dice: &mut StdRng,
    change: impl FnOnce() -> Result<()> + Send,
) -> Result<u32> {
    let leader = cluster.wait_leader(voters)?;
    let moment = Duration::from_millis(dice.random_range(0..KILLED_WITHIN_MS));
    thread::scope(|scope| {
        let change = scope.spawn(change);
        sleep_for(moment);
        cluster.node(leader).kill9()?;
        change.join().unwrap_or_else(|_| Err(Failure::harness("the change panicked")))
    })?;
    Ok(leader)
}

fn comes_back(cluster: &mut Cluster, id: u32) -> Result<()> {
    cluster.node(id).start()?;
    cluster.wait_unsealed(&[id])
}
