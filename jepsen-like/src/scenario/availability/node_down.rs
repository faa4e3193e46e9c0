//! The goodput of clients with failover while one node of three is down, relative to that with all nodes up.

use std::time::{Duration, Instant};

use futures::future::join_all;
use uuid::Uuid;

use crate::cluster::Cluster;
use crate::failure::{Result, ensure};
use crate::history::{ClientOperation, Outcome};
use crate::scale::Scale;
use crate::scenario::{ScenarioContext, ScenarioReport};
use crate::sdk::{ClusterConnector, NodeSession};
use crate::workload::block_on;

const CLIENTS_PER_NODE: usize = 8;
const ENCRYPTIONS_PER_CHANGE: u64 = 9;
const LEAST_PERCENT: u64 = 90;

/// Kills or stops the leader or a follower. Each window starts when a leader is known, so it has the clients' failover
/// but no election.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::unsealed(&context.binary)?;
    let (ids, window) = (cluster.ids(), Duration::from_secs(context.scale.pick(1, 5)));
    cluster.cli().ok(&["key", "create", "data"])?;
    let connector = ClusterConnector::new(&cluster, &ids).with_failover();
    let mut report = ScenarioReport::default();
    block_on(async {
        for (name, is_leader, is_killed) in [
            ("follower_killed", false, true),
            ("leader_killed", true, true),
            ("follower_stopped", false, false),
            ("leader_stopped", true, false),
        ] {
            // New clients are spread over all nodes.
            let clients = (0..CLIENTS_PER_NODE)
                .map(|_| connector.sessions(Duration::from_secs(10)))
                .collect::<Result<Vec<_>>>()?
                .concat();
            let all_up = goodput(&clients, window).await;
            let leader = cluster.wait_leader(&ids)?;
            let victim = if is_leader { leader } else { cluster.others(&[leader])[0] };
            if is_killed { cluster.node(victim).kill9() } else { cluster.node(victim).pause() }?;
            cluster.wait_leader(&cluster.others(&[victim]))?;
            let percent = (100.0 * goodput(&clients, window).await / all_up) as u64;
            report.count(format!("{name}_percent"), percent);
            // A short run on a busy machine is too noisy.
            ensure(percent >= LEAST_PERCENT || context.scale != Scale::Full, || {
                format!("a figure is missed: {report}")
            })?;
            if is_killed { cluster.node(victim).start() } else { cluster.node(victim).resume() }?;
            cluster.unseal_each(&ids)?;
            cluster.digests_agree(&ids)?;
        }
        Ok(())
    })?;
    Ok(report)
}

/// Returns the successful calls per second.
async fn goodput(clients: &[NodeSession], window: Duration) -> f64 {
    let begun = Instant::now();
    let work = async |client: &NodeSession| {
        let mut successes = 0;
        for call in (0..).take_while(|_| begun.elapsed() < window) {
            let outcome = match call % (ENCRYPTIONS_PER_CHANGE + 1) {
                0 => client.change(ClientOperation::Create, "", Uuid::now_v7()).await,
                _ => client.encrypt("data", b"goodput").await.0,
            };
            successes += u32::from(matches!(outcome, Outcome::Used | Outcome::Changed(_)));
        }
        successes
    };
    f64::from(join_all(clients.iter().map(work)).await.into_iter().sum::<u32>())
        / begun.elapsed().as_secs_f64()
}
