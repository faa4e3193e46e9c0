//! Runs all measurements in repeated rounds, so that a temporary slowdown of the machine affects a workload and its
//! baseline alike.

use std::time::Duration;

use conclave_client::Error;

use crate::bao::{self, Bao};
use crate::cipher::cipher;
use crate::conclave::{self, Echo, Encrypt, EncryptJson, Lifecycle, Wires};
use crate::etcd::{self, Etcd};
use crate::fsync;
use crate::load::{self, Pace, Sample};
use crate::plan::{Load, Measurement, Work};
use crate::report::{Report, Round};
use crate::target::Target;
use crate::{ROUNDS, machine};

/// `expect` message: only measurements for which `Bench::can` returned true are run.
const POSSIBLE: &str = "it was found to be possible";

/// The cluster under test, and the workloads and baseline servers prepared for a run.
struct Bench<'a> {
    target: &'a Target,
    wires: &'a Wires,
    lifecycle: Option<Lifecycle<'a>>,
    etcd: Option<Etcd>,
    bao: Option<Bao>,
    bao_cluster: Option<Bao>,
}

/// Runs all rounds. Measurements that are impossible here (no etcd, no follower, no development node) are skipped,
/// along with their report rows.
pub(crate) async fn run(
    target: &Target,
    measured: &[Measurement],
    span: Duration,
    progress: impl Fn(&str),
) -> Result<Report, Error> {
    progress("getting ready");
    let wires = Wires::open(target).await?;
    let bench = Bench::prepare(target, &wires, measured).await?;
    let have_echo = wires.have_echo().await;
    let possible = |measurement: &&Measurement| bench.can(measurement.work, have_echo);
    let measured: Vec<_> = measured.iter().filter(possible).collect();
    let mut rounds = Vec::new();
    for number in 1..=ROUNDS {
        let mut round = Round::new();
        for measurement in &measured {
            progress(&format!("round {number} of {ROUNDS}: {}", measurement.name));
            let sample = bench.measure(measurement, &round, span).await;
            let sample = sample.map_err(|error| while_measured(measurement, error))?;
            round.insert(measurement.name, sample);
        }
        rounds.push(round);
    }
    Ok(Report::new(machine::this(), machine::commit(), &rounds))
}

impl<'a> Bench<'a> {
    async fn prepare(
        target: &'a Target,
        wires: &'a Wires,
        measured: &[Measurement],
    ) -> Result<Bench<'a>, Error> {
        conclave::prepare_key(&target.client).await?;
        let in_flight = |work: Work| {
            let loads = measured.iter().filter(move |measurement| measurement.work == work);
            loads.filter_map(|measurement| match measurement.load {
                Load::InFlight(count) => Some(count),
                Load::HalfOf(_) => None,
            })
        };
        let keys = in_flight(Work::Lifecycle).max();
        let lifecycle = match keys {
            Some(keys) => Some(Lifecycle::prepare(&target.client, wires, keys).await?),
            None => None,
        };
        let mut etcd = None;
        if in_flight(Work::EtcdPut).next().is_some()
            && let (Some(program), Some(disk)) = (etcd::program(), &target.disk)
        {
            etcd = Some(Etcd::start(&program, disk).await?);
        }
        let mut bao = None;
        if in_flight(Work::BaoEncrypt).next().is_some()
            && let Some(program) = bao::program()
        {
            bao = Some(Bao::in_memory(&program).await?);
        }
        let mut bao_cluster = None;
        if in_flight(Work::BaoPut).next().is_some()
            && let (Some(program), Some(disk)) = (bao::program(), &target.disk)
        {
            bao_cluster = Some(Bao::replicated(&program, disk).await?);
        }
        Ok(Bench { target, wires, lifecycle, etcd, bao, bao_cluster })
    }

    fn can(&self, work: Work, have_echo: bool) -> bool {
        match work {
            Work::Echo(_) => have_echo,
            Work::Encrypt(place) => self.wires.has(place),
            Work::EncryptJson => true,
            Work::Lifecycle => self.lifecycle.is_some(),
            Work::EtcdPut => self.etcd.is_some(),
            Work::BaoEncrypt => self.bao.is_some(),
            Work::BaoPut => self.bao_cluster.is_some(),
            Work::Fsync => self.target.disk.is_some(),
            Work::Idle => !self.target.pids.is_empty(),
            Work::Cipher => true,
        }
    }

    async fn measure(
        &self,
        measurement: &Measurement,
        round: &Round,
        span: Duration,
    ) -> Result<Sample, Error> {
        let pace = match measurement.load {
            Load::InFlight(count) => Pace::InFlight(count),
            Load::HalfOf(whole) => Pace::Rate(round[whole].rate() / 2.0),
        };
        let (wires, pids) = (self.wires, &self.target.pids[..]);
        match measurement.work {
            Work::Echo(depth) => load::measure(&Echo { wires, depth }, pace, span, pids).await,
            Work::Encrypt(place) => {
                load::measure(&Encrypt { wires, place }, pace, span, pids).await
            }
            Work::EncryptJson => load::measure(&EncryptJson { wires }, pace, span, pids).await,
            Work::Lifecycle => {
                let keys = self.lifecycle.as_ref().expect(POSSIBLE);
                load::measure(keys, pace, span, pids).await
            }
            Work::EtcdPut => {
                let etcd = self.etcd.as_ref().expect(POSSIBLE);
                load::measure(etcd, pace, span, &etcd.pids()).await
            }
            Work::BaoEncrypt | Work::BaoPut => {
                let is_put = measurement.work == Work::BaoPut;
                let bao = if is_put { &self.bao_cluster } else { &self.bao };
                let bao = bao.as_ref().expect(POSSIBLE);
                load::measure(bao, pace, span, &bao.pids()).await
            }
            Work::Fsync => {
                let disk = self.target.disk.as_deref().expect(POSSIBLE);
                load::measure_blocking(fsync::probe(disk)?, span).await
            }
            Work::Cipher => load::measure_blocking(cipher(), span).await,
            Work::Idle => Ok(load::rest(span, pids).await),
        }
    }
}

fn while_measured(measurement: &Measurement, mut error: Error) -> Error {
    error.message = format!("{} cannot be measured: {}", measurement.name, error.message);
    error
}
