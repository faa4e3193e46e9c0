//! Measures a quiet tenant's latency beside each kind of noise from another one, on a fresh development cluster:
//!
//!     cargo run --release -p conclave-bench --example fairness DEVDIR [NOISE...]

mod noise;
mod tenants;

use conclave_bench::load::{BenchWorkload, LoadPacing, MeasurementSample, measure_beside};
use conclave_bench::target_cluster::TargetCluster;
use conclave_client::Error;
use noise::{Noise, NoisyCalls};
use std::io::{Write, stdout};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tenants::{NoisyTenant, Tenant};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

const ROUNDS: usize = 3;
/// The time in which a noise reaches its level, and in which the node finishes it.
const SETTLING: Duration = Duration::from_millis(700);
const SPAN: Duration = Duration::from_secs(2);

struct Encrypts<'a>(&'a Tenant);

impl BenchWorkload for Encrypts<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        self.0.encrypt(slot, 64).await
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let folder = PathBuf::from(args.next().ok_or("the folder of a development cluster is needed")?);
    let chosen: Vec<_> = args.collect();
    let is_chosen = |noise: &Noise| chosen.is_empty() || chosen.contains(&format!("{noise:?}"));
    let noises: Vec<_> = Noise::OTHERS.into_iter().filter(is_chosen).collect();

    let target = Arc::new(TargetCluster::in_folder(&folder).await?);
    let quiet = Tenant::create(&target, "quiet").await?;
    let noisy = Arc::new(NoisyTenant::create(&target).await?);

    writeln!(stdout(), "noise\tits calls/s\tEncrypt ms\tratio\tDisable ms\tratio")?;
    for noise in noises {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let [_, plain_encrypt, plain_disable] =
                beside(Noise::Encrypt, &quiet, &noisy, &target).await?;
            let [rate, encrypt, disable] = beside(noise, &quiet, &noisy, &target).await?;
            rounds.push([rate, encrypt, encrypt / plain_encrypt, disable, disable / plain_disable]);
        }
        let figure = |column: usize| median(rounds.iter().map(|round| round[column]).collect());
        writeln!(
            stdout(),
            "{noise:?}\t{}",
            [0, 1, 2, 3, 4].map(|it| format!("{:.1}", figure(it))).join("\t")
        )?;
    }
    Ok(())
}

/// Returns the noise's calls per second, and the median milliseconds of the quiet tenant's Encrypt and of its DisableKey.
async fn beside(
    noise: Noise,
    quiet: &Tenant,
    noisy: &Arc<NoisyTenant>,
    target: &Arc<TargetCluster>,
) -> Result<[f64; 3], Box<dyn std::error::Error>> {
    let (stop, stopped) = oneshot::channel::<()>();
    let (noisy, target) = (noisy.clone(), target.clone());
    // With a thread and connections of its own, the noise does not delay the quiet tenant inside this program.
    let running = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime
            .expect("a runtime starts")
            .block_on(NoisyCalls::run(noise, &noisy, &target, stopped))
    });

    sleep(SETTLING).await;
    let measured = measure_beside(&Encrypts(quiet), LoadPacing::Rate(100.0), disables(quiet)).await;
    drop(stop);
    let rate = running.await??;
    sleep(SETTLING).await;

    let (MeasurementSample { median_us, .. }, disable_ms) = measured?;
    Ok([rate, median_us / 1e3, median(disable_ms?)])
}

async fn disables(quiet: &Tenant) -> Result<Vec<f64>, Error> {
    let (begun, mut times_ms) = (Instant::now(), Vec::new());
    while begun.elapsed() < SPAN {
        let called = Instant::now();
        quiet.set_enabled(false).await?;
        times_ms.push(called.elapsed().as_secs_f64() * 1e3);

        quiet.set_enabled(true).await?;
        sleep(Duration::from_millis(50)).await;
    }
    Ok(times_ms)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
