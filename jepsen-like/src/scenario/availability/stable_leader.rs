//! A healthy leader stays the leader, on a machine that is overloaded and on a slow network.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use super::WAIT_TIMEOUT;
use crate::cluster::Cluster;
use crate::cluster::network::PEER_PORT;
use crate::failure::{Failure, Result, ensure, require};
use crate::faults::delay::{Delay, HIDDEN_PEER_PORT, delay_connections};
use crate::scenario::{ScenarioContext, ScenarioReport};
use crate::sdk::ClusterConnector;
use crate::wait::sleep_for;
use crate::workload::continuous_writer::ContinuousWriter;

/// The delay between distant nodes, in each direction.
const DELAY: Duration = Duration::from_millis(80);

/// Saturates the cluster with `conclave bench`, while `rustc` runs on every core at the same priority.
pub fn under_load(context: &ScenarioContext) -> Result<ScenarioReport> {
    let cluster = Cluster::unsealed(&context.binary)?;
    let before = terms(&cluster)?;
    let (begun, time) = (Instant::now(), Duration::from_secs(context.scale.pick(10, 20 * 60)));
    let (mut benchmarks, mut compilations) = (0, 0);
    let (dir, until) = (cluster.dir(), begun + time);
    thread::scope(|scope| {
        let cores = 0..thread::available_parallelism()?.get();
        let compilers: Vec<_> = cores
            .map(|core| {
                scope.spawn(move || compile_until(&dir.join(format!("core-{core}")), until))
            })
            .collect();
        while Instant::now() < until {
            let seconds = context.scale.pick(1, 4).to_string();
            let rows = ["--warm-up", "0", "--only", "lifecycle_64", "--only", "encrypt_all_64"];
            cluster.cli().ok(&[&["bench", "--seconds", &seconds], &rows[..]].concat())?;
            benchmarks += 1;
        }
        for compiler in compilers {
            compilations +=
                compiler.join().map_err(|_| Failure::harness("a compiler's thread panicked"))??;
        }
        expect_terms(&cluster, &before)
    })?;
    let mut report = ScenarioReport::default();
    report.count("seconds", begun.elapsed().as_secs());
    report.count("benchmarks", benchmarks);
    report.count("compilations", compilations);
    report.count("log_index", cluster.digests_agree(&cluster.ids())?.0);
    Ok(report)
}

/// Compiles a generated library in `dir` again and again. Returns how often.
fn compile_until(dir: &std::path::Path, until: Instant) -> Result<u64> {
    let function = |n| {
        format!(
            "#[derive(PartialEq, Eq, PartialOrd, Ord)] pub struct K{n}(u64, String);\n\
             pub fn f{n}(keys: Vec<K{n}>) -> std::collections::BTreeSet<K{n}> {{ keys.into_iter().collect() }}\n"
        )
    };
    fs::create_dir(dir)?;
    fs::write(dir.join("load.rs"), (0..8).map(function).collect::<String>())?;
    let mut count = 0;
    while Instant::now() < until {
        let mut rustc = Command::new("rustc");
        let output = rustc
            .args(["-O", "--crate-type=lib", "--out-dir"])
            .arg(dir)
            .arg(dir.join("load.rs"))
            .output()?;
        require(output.status.success(), || String::from_utf8_lossy(&output.stderr).into_owned())?;
        count += 1;
    }
    Ok(count)
}

/// Delays all traffic between the nodes. The leader must stay, busy or idle, and be replaced once it is stopped.
pub fn at_a_distance(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::builder(&context.binary).prepare()?;
    let ids = cluster.ids();
    for &id in &ids {
        let ip = cluster.network().ip(id);
        let listen = format!("{ip}:{HIDDEN_PEER_PORT}");
        cluster
            .node(id)
            .set_binary(context.binary.clone().with_env("CONCLAVE__PEER__LISTEN", listen));
        delay_connections(
            (ip, PEER_PORT).into(),
            (ip, HIDDEN_PEER_PORT).into(),
            Delay { latency: DELAY, ..Delay::default() },
        )?;
    }
    cluster.start_all()?;
    cluster.init()?;
    cluster.unseal_all()?;
    let (before, time) = (terms(&cluster)?, Duration::from_secs(context.scale.pick(4, 150)));
    sleep_for(time);
    let begun = Instant::now();
    let steady = ContinuousWriter::start(&ClusterConnector::new(&cluster, &ids), "steady")?;
    sleep_for(time);
    let (changes, elapsed) = (steady.count() as u32, begun.elapsed());
    require(elapsed / changes >= 2 * DELAY, || {
        format!("no delay: {changes} changes in {elapsed:?}")
    })?;
    expect_terms(&cluster, &before)?;

    let (leader, stopped) = (cluster.wait_leader(&ids)?, Instant::now());
    cluster.node(leader).pause()?;
    steady.wait_for_more(WAIT_TIMEOUT).map_err(|failure| cluster.with_logs(failure))?;
    let mut report = ScenarioReport::default();
    report.count("seconds", 2 * time.as_secs());
    report.count("changes", changes.into());
    report.count("failover_ms", steady.longest_pause(stopped).as_millis() as u64);
    steady.stop().map(|()| report)
}

/// Returns each node's term, once they agree on a leader. Every election raises it.
fn terms(cluster: &Cluster) -> Result<Vec<u64>> {
    cluster.wait_leader(&cluster.ids())?;
    cluster.ids().into_iter().map(|id| Ok(cluster.status(id)?.cluster.term)).collect()
}

fn expect_terms(cluster: &Cluster, before: &[u64]) -> Result<()> {
    let after = terms(cluster)?;
    let is_same = ensure(after == before, || {
        format!("an election: the terms went from {before:?} to {after:?}")
    });
    is_same.map_err(|failure| cluster.with_logs(failure))
}
