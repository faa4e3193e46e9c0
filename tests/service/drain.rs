//! Tests SIGTERM under load: in-flight requests complete, and the other nodes keep serving.

use std::fs;
use std::time::Duration;

use conclave_harness::{Cluster, Failure, Result, Scale, ensure};

use crate::common::binary;
use crate::service::load::KeyLifecycleLoad;

/// The number of concurrent clients.
const CLIENTS: usize = 24;
/// Requests that must be in flight at SIGTERM. Fewer than `CLIENTS`, as some clients are between requests.
const IN_FLIGHT: usize = 16;
/// Requests that must complete in each phase (before, during and after a node's downtime): several per client.
const ANSWERED: u64 = 5 * CLIENTS as u64;
const PATIENCE: Duration = Duration::from_secs(90);

/// Stops and restarts each of the three nodes in turn, which includes the leader.
#[test]
fn no_request_fails_while_a_node_stops_and_starts() -> Result<()> {
    let rounds = Scale::from_env().map_err(Failure::harness)?.pick(1, 5);
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let mut leaders = 0;
    for round in 1..=rounds {
        for id in cluster.ids() {
            let what = format!("round {round}, node {id}");
            leaders += u32::from(cluster.wait_leader(&cluster.ids())? == id);
            one_stop(&mut cluster, id, &format!("r{round}-n{id}"))
                .map_err(|failure| cluster.with_logs(failure.context(what)))?;
        }
    }
    ensure(leaders > 0, || "no leader was stopped: the run has not shown it".to_owned())?;
    for id in cluster.ids() {
        let log = fs::read_to_string(cluster.node(id).log_file())?;
        ensure(!log.contains("in-flight requests"), || format!("node {id} cut off calls:\n{log}"))?;
    }
    println!("drain: rounds={rounds} leaders_stopped={leaders}");
    cluster.digests_agree(&cluster.ids()).map(|_| ())
}

fn one_stop(cluster: &mut Cluster, id: u32, prefix: &str) -> Result<()> {
    let load = KeyLifecycleLoad::start(cluster, CLIENTS, prefix)?;
    more(cluster, &load)?;
    cluster.wait(PATIENCE, "calls in flight", || match load.in_flight() {
        few if few < IN_FLIGHT => Err(format!("{few}")),
        _ => Ok(()),
    })?;
    let status = cluster.node(id).terminate()?;
    ensure(status.success(), || format!("it ended with {status}"))?;
    more(cluster, &load)?;
    cluster.node(id).start()?;
    cluster.unseal(id)?;
    more(cluster, &load)?;
    let seen = load.stop()?;
    let (answered, longest, failed) = (seen.answered(), seen.longest(), seen.failed());
    println!("drain: {prefix} answered={answered} longest={longest:?} failed={}", failed.len());
    ensure(failed.is_empty(), || format!("{} calls failed:\n{}", failed.len(), failed.join("\n")))
}

/// Waits until `ANSWERED` more requests have completed.
fn more(cluster: &Cluster, load: &KeyLifecycleLoad) -> Result<()> {
    let enough = load.answered() + ANSWERED;
    cluster.wait(PATIENCE, "answered calls", || match load.answered() {
        few if few < enough => Err(format!("{few} of {enough}")),
        _ => Ok(()),
    })
}
