//! Measures the cost of ceremonies with many keys: a rewrap with and without client load, and an unseal.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use conclave_bench::load::{LoadPacing, measure, measure_beside};
use conclave_bench::plan::NodeSelector;
use conclave_bench::workloads::{EncryptWorkload, create_keys};
use conclave_client::Client;
use tokio::time::sleep;

use super::catch_up::{P99_ALLOWANCE_US, connect, failed};
use super::erasure::{ATTESTED_WITHIN, attested_passes};
use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Result, ensure};
use crate::process::cpu_ticks;
use crate::scale::Scale;
use crate::sdk::ClusterConnector;
use crate::workload::block_on;

/// Maximum CPU use of all three nodes together during background work, as a percentage of the whole machine.
pub(super) const MAX_CPU_PERCENT: f64 = 15.0;
const SERVES_WITHIN: Duration = Duration::from_millis(200);
const REWRAPS_WITHIN: Duration = Duration::from_secs(900);

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::unsealed(&context.binary)?;
    let pids =
        cluster.ids().into_iter().map(|id| cluster.node(id).pid()).collect::<Result<Vec<_>>>()?;
    let logs: Vec<_> = cluster.ids().into_iter().map(|id| cluster.node(id).log_file()).collect();
    block_on(figures(&cluster, &pids, &logs, context.scale))
        .map_err(|failure| cluster.with_logs(failure))
}

async fn figures(
    cluster: &Cluster,
    pids: &[u32],
    logs: &[PathBuf],
    scale: Scale,
) -> Result<ScenarioReport> {
    let (versions, keys) = scale.pick((500, 1_000), (100_000, 1_000_000));
    let span = Duration::from_millis(scale.pick(200, 5_000));
    let (target, wires) = connect(cluster).await?;
    let ids = create_keys(&wires, versions, None).await.map_err(failed)?;
    let mut ciphertexts = Vec::new();
    for id in ids.iter().step_by(ids.len() / 100) {
        ciphertexts
            .push(target.client.encrypt(id, vec![7], Vec::new()).await.map_err(failed)?.ciphertext);
    }
    let uses = EncryptWorkload { wires: &wires, place: NodeSelector::Leader };
    let full = measure(&uses, LoadPacing::InFlight(64), span, &[]).await.map_err(failed)?;
    let half = full.calls as f64 / full.seconds / 2.0;
    let p99 = async || {
        let mut three = [0.0; 3];
        for one in &mut three {
            *one = measure_beside(&uses, LoadPacing::Rate(half), sleep(span))
                .await
                .map_err(failed)?
                .0
                .p99_us;
        }
        three.sort_by(f64::total_cmp);
        Result::Ok(three[1])
    };
    let calm = p99().await?;
    cluster.rotate_wrapping_key("shares")?;
    let beside = p99().await?;
    rewrapped(&target.client).await?;
    // Retiring the old key starts an erasure pass, which would add its CPU time to the next rewrap's. `erasure-cost` measures passes.
    erased(logs).await?;

    let ticks = || pids.iter().map(|pid| cpu_ticks(*pid)).sum::<Result<u64>>();
    let (begun, before) = (Instant::now(), ticks()?);
    cluster.rotate_wrapping_key("shares")?;
    rewrapped(&target.client).await?;
    let (took, cores) = (begun.elapsed(), std::thread::available_parallelism()?.get());
    let percent = (ticks()? - before) as f64 / took.as_secs_f64() / cores as f64;

    create_keys(&wires, keys - versions, None).await.map_err(failed)?;
    let mut unseals = Vec::new();
    for _ in 0..3 {
        unseals.push(unseal(cluster, &ids[0]).await?);
    }
    unseals.sort();
    for ciphertext in ciphertexts {
        let plain =
            target.client.decrypt(ciphertext, Vec::new(), None).await.map_err(failed)?.plaintext;
        ensure(plain == [7], || format!("decrypted to {plain:?}"))?;
    }
    let mut report = ScenarioReport::default();
    report.count("versions", versions);
    report.count("rewrap_s", took.as_secs());
    report.count("cpu_percent", percent.ceil() as u64);
    report.count("encrypts_per_s", half as u64);
    report.count("p99_before_us", calm as u64);
    report.count("p99_meanwhile_us", beside as u64);
    report.count("keys", keys);
    report.count("last_share_to_serving_ms", unseals[1].as_millis() as u64);
    let is_met = percent <= MAX_CPU_PERCENT
        && beside <= (3.0 * calm).max(calm + P99_ALLOWANCE_US)
        && unseals[1] <= SERVES_WITHIN;
    // Check timings only at full scale: a short run on a busy machine is too noisy.
    ensure(is_met || scale != Scale::Full, || format!("a figure is missed: {report}"))?;
    Ok(report)
}

/// Waits for the rewrap to finish. Polls rarely, because status requests add to the nodes' measured CPU time.
async fn rewrapped(client: &Client) -> Result<()> {
    let begun = Instant::now();
    while let Some(seal) =
        client.status(None).await.map_err(failed)?.seal.filter(|it| it.renewal.is_some())
    {
        ensure(begun.elapsed() < REWRAPS_WITHIN, || format!("the rewrap does not end: {seal:?}"))?;
        sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// Waits until every node has completed its first erasure pass.
async fn erased(logs: &[PathBuf]) -> Result<()> {
    let begun = Instant::now();
    while attested_passes(logs)? < logs.len() {
        ensure(begun.elapsed() < ATTESTED_WITHIN, || "the erasure passes do not end".to_owned())?;
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Seals the cluster, then measures the time from submitting the last share until every node has encrypted.
async fn unseal(cluster: &Cluster, key: &str) -> Result<Duration> {
    cluster.cli().ok(&["operator", "seal", "--yes"])?;
    cluster.with_shares("unseal", "shares", [1, 2])?.done()?;
    let begun = Instant::now();
    cluster.submit_share(2, 3)?;
    for session in
        ClusterConnector::new(cluster, &cluster.ids()).sessions(Duration::from_secs(10))?
    {
        let (outcome, ciphertext) = session.encrypt(key, b"data").await;
        ensure(ciphertext.is_some(), || format!("node {}: {outcome:?}", session.node))?;
    }
    Ok(begun.elapsed())
}
