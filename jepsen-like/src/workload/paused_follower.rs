//! Pauses a follower during a disable, with its read barrier rounds in flight and key uses queued in its sockets. On
//! resume it sees the barrier responses and the requests at once. No request may be served by a barrier round that was
//! sent before the request began.

use std::time::Duration;

use rand::RngExt;
use rustix::process::Signal;

use super::revocation::{
    BackgroundEncryptLoad, REVOCATION_CALL_TIMEOUT, RevocationKey, RevocationStats,
    RevocationTestKeys, change, leader_seen, must_be_refused,
};
use crate::failure::{Failure, Result, require};
use crate::history::{ClientOperation, History};
use crate::scale::generator;
use crate::sdk::{ClusterConnector, NodeSession};

/// Number of connections to the paused node, which spreads connections over several threads.
const CONNECTIONS: usize = 4;
/// Time allowed for the requests to be written to the paused node's sockets.
const WRITTEN_AFTER: Duration = Duration::from_millis(10);

/// Runs `count` rounds, stopping at the first violation. `signal` pauses and resumes a node's process.
pub async fn rounds(
    access: &ClusterConnector,
    keys: &RevocationTestKeys,
    count: u32,
    seed: u64,
    history: &History,
    mut signal: impl FnMut(u32, Signal) -> Result<()>,
) -> Result<RevocationStats> {
    let connections: Vec<Vec<NodeSession>> = access
        .nodes
        .iter()
        .map(|node| access.only(&vec![node.clone(); CONNECTIONS]).sessions(REVOCATION_CALL_TIMEOUT))
        .collect::<Result<_>>()?;
    open_all(&connections, keys).await?;
    let load = BackgroundEncryptLoad::start(access.clone());
    let mut uses = RevocationStats::default();
    let mut rng = generator(seed, 98);
    let outcome = async {
        for number in 0..count {
            let leader = leader_seen(&connections[0][0]).await?.1;
            let followers: Vec<usize> =
                (0..connections.len()).filter(|at| connections[*at][0].node != leader).collect();
            let sleeper = followers[rng.random_range(0..followers.len())];
            let other = (sleeper + rng.random_range(1..connections.len())) % connections.len();
            let key = keys.get(number as usize);
            let (asleep, awake) = (&connections[sleeper], &connections[other][0]);
            one(asleep, awake, key, history, &mut signal, &mut uses)
                .await
                .map_err(|failure| failure.context(format!("round {number} asleep")))?;
        }
        Ok(())
    }
    .await;
    uses.load = load.stop()?;
    outcome.map(|()| uses)
}

async fn one(
    asleep: &[NodeSession],
    awake: &NodeSession,
    key: &RevocationKey,
    history: &History,
    signal: &mut impl FnMut(u32, Signal) -> Result<()>,
    uses: &mut RevocationStats,
) -> Result<()> {
    let node = asleep[0].node;
    signal(node, Signal::STOP)?;
    let disabled = change(awake, ClientOperation::Disable, &key.alias).await;
    let calls = async {
        tokio::try_join!(
            must_be_refused(&asleep[0], key, history),
            must_be_refused(&asleep[1], key, history),
            must_be_refused(&asleep[2], key, history),
            must_be_refused(&asleep[3], key, history),
        )
    };
    let mut calls = std::pin::pin!(calls);
    let early = match &disabled {
        Ok(_) => tokio::time::timeout(WRITTEN_AFTER, &mut calls).await.ok(),
        Err(_) => None,
    };
    signal(node, Signal::CONT)?;
    disabled?;
    if let Some(ended) = early {
        // The calls finished while the node was paused: report their failure, or else the impossible response.
        ended.map_err(|failure| failure.context("while it was stopped"))?;
        return Err(Failure::violation(format!("node {node} answered while it was stopped")));
    }
    let said = calls.await?;
    uses.rounds += 1;
    for refused in <[[bool; 2]; CONNECTIONS]>::from(said).into_iter().flatten() {
        uses.after_disable += 1;
        uses.placed += 1;
        uses.on_followers += 1;
        uses.inconclusive += u64::from(!refused);
    }
    change(awake, ClientOperation::Enable, &key.alias).await.map(|_| ())
}

/// Makes one call on each connection, so that no round includes a TLS handshake.
async fn open_all(connections: &[Vec<NodeSession>], keys: &RevocationTestKeys) -> Result<()> {
    for session in connections.iter().flatten() {
        let (outcome, ciphertext) = session.encrypt(&keys.get(0).alias, b"open").await;
        require(ciphertext.is_some(), || format!("node {}: {outcome:?}", session.node))?;
    }
    Ok(())
}
