//! Spreads concurrent cryptographic calls over the nearest ready nodes, and over several connections to each.
//!
//! A client that makes one call at a time stays with one connection. As soon as calls overlap, health checks in the
//! background find out which nodes are ready and how long they take. A health check passes a read barrier, so its time
//! includes the node's distance from the leader.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::encoded_call::EncodedCall;
use super::load::Spreader;
use super::search::PROBE_TIMEOUT;
use crate::client::{Client, ClientState};

const SURVEY_INTERVAL: Duration = Duration::from_millis(500);
/// A node is near if it takes at most 1.25 times as long as the nearest, plus this.
const NEAR_MARGIN: Duration = Duration::from_millis(10);
/// A node gives each connection to one worker thread, and by default has at most this many.
const MAX_CONNECTIONS: usize = 4;
/// A further connection to a node is opened for each so many concurrent calls.
const CALLS_PER_CONNECTION: usize = 4;

/// Counts a call as in flight until it is dropped.
pub(super) struct SpreadCall<'a> {
    spreader: &'a Spreader,
    /// The node to try first, instead of the preferred one.
    pub(super) place: Option<usize>,
}

impl Drop for SpreadCall<'_> {
    fn drop(&mut self) {
        self.spreader.in_flight.fetch_sub(1, Relaxed);
    }
}

impl EncodedCall {
    /// Other calls stay with one node: changes go through the leader anyway, and some reads describe the node itself.
    pub(super) fn is_spread(&self) -> bool {
        self.path.starts_with("/conclave.v1.Crypto/")
    }
}

impl Client {
    pub(super) fn spread(&self) -> SpreadCall<'_> {
        let ClientState { spreader, nodes, .. } = &*self.inner;
        let in_flight = spreader.in_flight.fetch_add(1, Relaxed) + 1;
        if in_flight == 1 {
            return SpreadCall { spreader, place: None };
        }
        spreader.peak.fetch_max(in_flight, Relaxed);
        let near = nearest(nodes.iter().map(|node| node.latency()));
        self.survey_if_due(&near);
        if let Some(first) =
            near.first().filter(|_| self.order().take(1).all(|it| !near.contains(&it)))
        {
            self.prefer(*first);
        }
        let turn = spreader.turn.fetch_add(1, Relaxed).checked_rem(near.len());
        SpreadCall { spreader, place: turn.map(|turn| near[turn]) }
    }

    fn survey_if_due(&self, near: &[usize]) {
        let spreader = &self.inner.spreader;
        let mut surveyed_at = spreader.surveyed_at.lock().unwrap_or_else(PoisonError::into_inner);
        if surveyed_at.is_some_and(|at| at.elapsed() < SURVEY_INTERVAL) {
            return;
        }
        *surveyed_at = Some(Instant::now());
        let calls_per_node = spreader.peak.swap(0, Relaxed) / near.len().max(1);
        for place in 0..self.inner.nodes.len() {
            let connections =
                if near.contains(&place) { calls_per_node / CALLS_PER_CONNECTION } else { 1 };
            tokio::spawn(survey(self.inner.clone(), place, connections.min(MAX_CONNECTIONS)));
        }
    }
}

/// Checks one node, and opens connections to it until there are `connections`.
async fn survey(client: Arc<ClientState>, place: usize, connections: usize) {
    let (node, caller, tls) = (&client.nodes[place], &client.caller, client.caller.tls());
    let Ok(_turn) = node.surveying.try_lock() else { return };
    let check = async {
        let (wire, began) = (node.wire(&tls).await.ok()?, Instant::now());
        caller.is_serving(wire).await?.then(|| began.elapsed())
    };
    let Ok(Some(latency)) = timeout(PROBE_TIMEOUT, check).await else {
        return node.stop_spreading();
    };
    node.add_latency(latency);
    for number in node.connection_count(&tls)..connections {
        // Behind a load balancer, each connection may lead to another node.
        let open = async {
            let wire = node.connect(&tls, number).await.ok()?;
            let connection = wire.connection.clone();
            caller.is_serving(wire).await?.then_some(connection)
        };
        let Ok(Some(connection)) = timeout(PROBE_TIMEOUT, open).await else { return };
        node.add_connection(connection);
    }
}

/// Returns the places of the ready nodes that are about as near as the nearest.
fn nearest(latencies: impl Iterator<Item = Option<Duration>>) -> Vec<usize> {
    let ready: Vec<_> =
        latencies.enumerate().filter_map(|(place, latency)| Some((latency?, place))).collect();
    let limit = ready.iter().min().map(|(least, _)| *least * 5 / 4 + NEAR_MARGIN);
    ready
        .into_iter()
        .filter(|(latency, _)| Some(*latency) <= limit)
        .map(|(_, place)| place)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_and_unready_nodes_are_left_out() {
        let near =
            |ms: [Option<u64>; 3]| nearest(ms.into_iter().map(|it| it.map(Duration::from_millis)));
        assert_eq!(near([Some(1), Some(3), Some(2)]), [0, 1, 2]);
        assert_eq!(near([Some(80), Some(3), None]), [1]);
        assert_eq!(near([Some(80), Some(85), Some(162)]), [0, 1]);
        assert!(near([None; 3]).is_empty());
    }
}
