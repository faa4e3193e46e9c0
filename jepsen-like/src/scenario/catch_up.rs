//! A member rejoins a loaded cluster with many keys after a long outage. It must catch up without noticeably slowing
//! the other members.

use std::cell::Cell;
use std::time::{Duration, Instant};

use conclave_bench::BenchOptions;
use conclave_bench::load::{LoadPacing, MeasurementSample, measure, measure_beside};
use conclave_bench::plan::NodeSelector;
use conclave_bench::target_cluster::TargetCluster;
use conclave_bench::workloads::{
    ClusterConnections, EncryptWorkload, KeyToggleWorkload, create_keys, prepare_key,
};
use conclave_client::Client;

use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Failure, Result, ensure};
use crate::scale::Scale;
use crate::wait::wait_until_async;
use crate::workload::block_on;

/// Time allowed for the member to catch up.
const CATCHES_UP_WITHIN: Duration = Duration::from_secs(120);
/// During background work, p99 latency may triple or grow by this many microseconds, whichever allows more.
pub(super) const P99_ALLOWANCE_US: f64 = 12_000.0;
/// Number of keys that receive commands, spread evenly over all keys.
const COMMAND_TARGET_KEYS: usize = 1_000;
/// Number of concurrent commands used to saturate the cluster.
const IN_FLIGHT: usize = 64;
/// Rate of the encrypt calls that measure latency.
const USES_PER_S: f64 = 200.0;
/// Duration of each throughput or latency measurement.
const SPAN: Duration = Duration::from_secs(10);

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::unsealed(&context.binary)?;
    let leader = cluster.wait_leader(&cluster.ids())?;
    let away = cluster.others(&[leader])[0];
    let keys = context.scale.pick(5_000, 1_000_000);
    let missed = context.scale.pick(15_000, 200_000);
    // Number of outage rounds. The verdict uses the median over the rounds.
    let count = context.scale.pick(1, 3);
    let rounds = block_on(rounds(&mut cluster, away, keys, missed, count));
    let rounds = rounds.map_err(|failure| cluster.with_logs(failure))?;
    cluster.unseal_each(&[away])?;
    cluster.digests_agree(&cluster.ids())?;

    let median = |of: fn(&CatchUpMeasurement) -> f64| {
        let mut values: Vec<f64> = rounds.iter().map(of).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    };
    let (calm, beside) = (median(|round| round.calm_us), median(|round| round.beside_us));
    // Check latency only at full scale: a single round on a busy machine is too noisy.
    let is_judged = context.scale == Scale::Full;
    ensure(!is_judged || beside <= (3.0 * calm).max(calm + P99_ALLOWANCE_US), || {
        format!(
            "99 of 100 uses took {calm} us before, and {beside} us beside a member that catches up"
        )
    })?;
    let mut report = ScenarioReport::default();
    report.count("keys", keys);
    report.count("missed", missed);
    report.count("commands_per_s", median(|round| round.rate) as u64);
    report.count("caught_up_ms", median(|round| round.took.as_secs_f64() * 1e3) as u64);
    report.count("p99_before_us", calm as u64);
    report.count("p99_meanwhile_us", beside as u64);
    Ok(report)
}

/// Measurements from one round of outage and catch-up.
struct CatchUpMeasurement {
    /// Commands per second while the member was catching up.
    rate: f64,
    took: Duration,
    /// The p99 encrypt latency before the outage; `beside_us` is the p99 during catch-up.
    calm_us: f64,
    beside_us: f64,
}

async fn rounds(
    cluster: &mut Cluster,
    away: u32,
    keys: u64,
    missed: u64,
    count: usize,
) -> Result<Vec<CatchUpMeasurement>> {
    let (target, wires) = connect(cluster).await?;
    let ids = create_keys(&wires, keys, None).await.map_err(failed)?;
    let ids = ids.into_iter().step_by(keys as usize / COMMAND_TARGET_KEYS);
    let load = CatchUpLoad {
        commands: KeyToggleWorkload::on(&wires, ids),
        uses: EncryptWorkload { wires: &wires, place: NodeSelector::Leader },
    };
    let mut rounds = Vec::new();
    for _ in 0..count {
        let full = load.busy().await?;
        let half = full.calls as f64 / full.seconds / 2.0;
        let (_, calm, ()) = load.at(half, tokio::time::sleep(SPAN)).await?;

        cluster.node(away).kill9()?;
        let mut given = 0;
        while given < missed {
            given += load.busy().await?.calls;
        }
        cluster.node(away).spawn()?;
        let begun = Instant::now();
        let (commands, uses, caught_up) = load.at(half, catches_up(&target.client, away)).await?;
        caught_up?;
        rounds.push(CatchUpMeasurement {
            rate: commands.calls as f64 / commands.seconds,
            took: begun.elapsed(),
            calm_us: calm.p99_us,
            beside_us: uses.p99_us,
        });
    }
    Ok(rounds)
}

/// Opens the benchmark's connections to the cluster and creates its key.
pub(super) async fn connect(cluster: &Cluster) -> Result<(TargetCluster, ClusterConnections)> {
    let options = BenchOptions {
        addrs: cluster.ids().iter().map(|id| cluster.address(*id).to_owned()).collect(),
        dev: None,
        ca_cert: Some(cluster.pki().cert("ca")),
        token_file: Some(cluster.token_file()),
        span: SPAN,
        warm_up: 0,
        only: Vec::new(),
    };
    let target = TargetCluster::find(&options).await.map_err(failed)?;
    let wires = ClusterConnections::open(&target).await.map_err(failed)?;
    prepare_key(&target.client).await.map_err(failed)?;
    Ok((target, wires))
}

/// The continuous client load: key lifecycle commands and encrypt calls.
struct CatchUpLoad<'a> {
    commands: KeyToggleWorkload<'a>,
    uses: EncryptWorkload<'a>,
}

impl CatchUpLoad<'_> {
    /// Sends commands as fast as the cluster accepts them, for one measurement period.
    async fn busy(&self) -> Result<MeasurementSample> {
        measure(&self.commands, LoadPacing::InFlight(IN_FLIGHT), SPAN, &[]).await.map_err(failed)
    }

    /// Sends `rate` commands per second, plus encrypt calls, until `work` completes. Returns both measurements too.
    async fn at<T>(
        &self,
        rate: f64,
        work: impl Future<Output = T>,
    ) -> Result<(MeasurementSample, MeasurementSample, T)> {
        let uses = measure_beside(&self.uses, LoadPacing::Rate(USES_PER_S), work);
        let both = measure_beside(&self.commands, LoadPacing::Rate(rate), uses).await;
        let (commands, uses) = both.map_err(failed)?;
        let (uses, result) = uses.map_err(failed)?;
        Ok((commands, uses, result))
    }
}

/// Waits until member `away` has reached the highest applied index seen in the previous poll.
async fn catches_up(client: &Client, away: u32) -> Result<()> {
    let newest = Cell::new(None);
    wait_until_async(CATCHES_UP_WITHIN, "the member to catch up", async || {
        let status = client.status(None).await.map_err(|error| error.to_string())?;
        let member = status.nodes.iter().find(|node| node.id == away);
        let applied = member.and_then(|member| member.applied_index);
        let before =
            newest.replace(status.nodes.iter().filter_map(|node| node.applied_index).max());
        match before.is_some() && applied >= before {
            true => Ok(()),
            false => Err(format!("{applied:?} of {before:?}")),
        }
    })
    .await
}

pub(super) fn failed(error: conclave_client::Error) -> Failure {
    Failure::violation(error.to_string())
}
