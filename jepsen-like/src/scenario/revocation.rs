//! Tests key revocation with all nodes up, with a node down, and with a node paused during the disable.

use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Failure, Result, ensure};
use crate::history::{ClientOperation, History, Outcome};
use crate::sdk::{ClusterConnector, NodeSession};
use crate::wait::wait_until_async;
use crate::workload::revocation::{
    RevocationCheckMode, RevocationKey, RevocationStats, RevocationTestKeys, change,
    must_be_refused, rounds,
};
use crate::workload::{block_on, paused_follower};
use std::time::Duration;

use rustix::process::Signal;

/// Time allowed for a former leader to serve requests again after a pause.
const SETTLES_WITHIN: Duration = Duration::from_secs(30);

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::unsealed(&context.binary)?;
    let history = History::default();
    let outcome = all(context, &mut cluster, &history);
    history.save(&cluster.dir().join("revocation.jsonl"))?;
    outcome.map_err(|failure| cluster.with_logs(failure))
}

fn all(
    context: &ScenarioContext,
    cluster: &mut Cluster,
    history: &History,
) -> Result<ScenarioReport> {
    let scale = context.scale;
    let (both, count) = (RevocationCheckMode::Both, scale.pick(60, 1_000));
    let all_up = on_nodes(context, cluster, &cluster.ids(), count, both, history)?;
    all_up.check_spread()?;

    let asleep = rounds_with_paused_follower(context, cluster, scale.pick(30, 300), history)?;
    asleep.check_spread()?;

    let pauses = scale.pick(2, 20);
    for number in 0..pauses {
        leader_paused(cluster, number, history)
            .map_err(|failure| failure.context(format!("pause {number}")))?;
    }

    let down = cluster.wait_leader(&cluster.ids())?;
    cluster.node(down).kill9()?;
    let up = cluster.others(&[down]);
    cluster.wait_leader(&up)?;
    let one_down = on_nodes(context, cluster, &up, scale.pick(20, 200), both, history)?;
    one_down.check_spread()?;

    let mut report = ScenarioReport::default();
    report.count("rounds", all_up.rounds);
    report.count("uses_after_disable", all_up.after_disable);
    report.count("on_followers", all_up.on_followers);
    report.count("inconclusive", all_up.inconclusive);
    report.count("load", all_up.load);
    report.count("rounds_one_down", one_down.rounds);
    report.count("rounds_follower_asleep", asleep.rounds);
    report.count("leader_pauses", pauses);
    Ok(report)
}

/// Runs `count` revocation rounds (disable, try to use, enable) against these nodes.
pub fn on_nodes(
    context: &ScenarioContext,
    cluster: &Cluster,
    nodes: &[u32],
    count: u32,
    judge: RevocationCheckMode,
    history: &History,
) -> Result<RevocationStats> {
    let access = ClusterConnector::new(cluster, nodes);
    block_on(async {
        let keys = RevocationTestKeys::create(&access, &fresh_prefix("round")).await?;
        rounds(&access, &keys, count, context.seed, judge, history).await
    })
}

/// Runs `count` revocation rounds in which a follower is paused during the disable.
pub fn rounds_with_paused_follower(
    context: &ScenarioContext,
    cluster: &mut Cluster,
    count: u32,
    history: &History,
) -> Result<RevocationStats> {
    let access = ClusterConnector::new(cluster, &cluster.ids());
    block_on(async {
        let keys = RevocationTestKeys::create(&access, &fresh_prefix("asleep")).await?;
        paused_follower::rounds(&access, &keys, count, context.seed, history, |node, signal| {
            match signal {
                Signal::STOP => cluster.node(node).pause(),
                _ => cluster.node(node).resume(),
            }
        })
        .await
    })
}

fn fresh_prefix(stem: &str) -> String {
    format!("{stem}{}", uuid::Uuid::new_v4().simple())
}

/// Pauses the leader while a new one is elected and disables a key, then resumes it with requests queued in its
/// sockets. The old leader must not serve those requests or any later use of the key.
fn leader_paused(cluster: &mut Cluster, number: u64, history: &History) -> Result<()> {
    let old = cluster.wait_leader(&cluster.ids())?;
    let rest = cluster.others(&[old]);
    let everybody = ClusterConnector::new(cluster, &cluster.ids());
    block_on(async {
        let prefix = format!("pause{number}");
        let keys = RevocationTestKeys::create(&everybody, &prefix).await?;
        let key = keys.get(2 * number as usize);
        let sessions = everybody.sessions(Duration::from_secs(20))?;
        let on_old = session(&sessions, old)?;
        // Use the key once before the pause, so that the connection is open and the leader has unwrapped the key.
        let served = wait_until_async(SETTLES_WITHIN, "a use on the leader", || async {
            match key.protect(on_old, b"before").await.1 {
                Outcome::Used => Ok(()),
                outcome => Err(format!("{outcome:?}")),
            }
        });
        served.await?;
        cluster.node(old).pause()?;
        let asleep = disabled_meanwhile(cluster, &rest, &sessions, on_old, key, history).await;
        cluster.node(old).resume()?;
        asleep?.finish().await?;
        refused_in_the_end(on_old, key, history).await
    })
}

/// Pending calls that were sent to the paused leader after the disable had returned.
struct CallsToPausedLeader<'a> {
    calls: std::pin::Pin<Box<dyn Future<Output = Result<[bool; 2]>> + 'a>>,
}

impl CallsToPausedLeader<'_> {
    /// Awaits the calls after the leader has resumed. Any successful call is a violation.
    async fn finish(self) -> Result<()> {
        self.calls.await.map(|_| ())
    }
}

async fn disabled_meanwhile<'a>(
    cluster: &Cluster,
    rest: &[u32],
    sessions: &[NodeSession],
    on_old: &'a NodeSession,
    key: &'a RevocationKey,
    history: &'a History,
) -> Result<CallsToPausedLeader<'a>> {
    cluster.wait_leader_among(rest, rest)?;
    let other = session(sessions, rest[0])?;
    change(other, ClientOperation::Disable, &key.alias).await?;
    let mut calls = Box::pin(must_be_refused(on_old, key, history));
    // Poll long enough for the requests to reach the socket. The paused leader cannot respond.
    let answered = tokio::time::timeout(Duration::from_millis(200), &mut calls).await;
    ensure(answered.is_err(), || format!("a paused process answered: {answered:?}"))?;
    Ok(CallsToPausedLeader { calls })
}

/// Retries until the old leader gives a definite response, which must be a refusal.
async fn refused_in_the_end(
    session: &NodeSession,
    key: &RevocationKey,
    history: &History,
) -> Result<()> {
    let decided = wait_until_async(SETTLES_WITHIN, "a decision of the old leader", || {
        let asked = must_be_refused(session, key, history);
        async {
            match asked.await {
                Ok([true, true]) => Ok(None),
                Ok(other) => Err(format!("refused: {other:?}")),
                Err(failure) => Ok(Some(failure)),
            }
        }
    })
    .await?;
    decided.map_or(Ok(()), Err)
}

fn session(sessions: &[NodeSession], node: u32) -> Result<&NodeSession> {
    sessions
        .iter()
        .find(|session| session.node == node)
        .ok_or_else(|| Failure::harness(format!("no session with node {node}")))
}
