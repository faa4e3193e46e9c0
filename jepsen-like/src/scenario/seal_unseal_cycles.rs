//! The cluster is sealed and unsealed again and again while clients encrypt.

use std::time::Duration;

use super::soak::slope;
use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Result, ensure};
use crate::process::resident_kib;
use crate::scale::Scale;
use crate::sdk::ClusterConnector;
use crate::workload::encrypting::EncryptWorkload;

/// Allowed memory growth per round. A round adds five log entries and their audit records to caches not yet full.
const MAX_KIB_PER_ROUND: f64 = 16.0;
const USES_PER_ROUND: u64 = 200;

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::unsealed(&context.binary)?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let (load, ids) = (EncryptWorkload::default(), cluster.ids());
    // The first half is warm-up: a new node grows several times as fast.
    let rounds: u32 = context.scale.pick(10, 600);
    let mut samples = vec![Vec::new(); ids.len()];
    load.beside(&ClusterConnector::new(&cluster, &ids), "orders", || {
        for round in 0..rounds {
            cluster.cli().ok(&["operator", "seal", "--yes"])?;
            cluster.unseal(ids[round as usize % ids.len()])?;
            let enough = load.done() + USES_PER_ROUND;
            cluster.wait(Duration::from_secs(60), "uses", || {
                if load.done() < enough { Err(load.done().to_string()) } else { Ok(()) }
            })?;
            for (id, samples) in ids.iter().zip(&mut samples) {
                samples.push((round.into(), resident_kib(cluster.node(*id).pid()?)? as f64));
            }
        }
        Ok(())
    })?;
    let mut report = ScenarioReport::default();
    report.count("rounds", rounds.into());
    report.count("uses", load.done());
    for (node, samples) in ids.iter().zip(&samples) {
        let slope = slope(&samples[samples.len() / 2..]);
        // Check growth only at full scale: a short run never gets past warm-up.
        ensure(slope < MAX_KIB_PER_ROUND || context.scale != Scale::Full, || {
            format!("node {node} grows by {slope:.0} KiB a round: {samples:?}")
        })?;
        report.count("growth_bytes_per_round", (slope.max(0.0) * 1_024.0) as u64);
    }
    Ok(report)
}
