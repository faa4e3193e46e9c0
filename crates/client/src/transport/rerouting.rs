//! Finds another node for a call whose node hangs, is cut off from the others, or is sealed behind a load balancer.
//!
//! A timeout cannot tell a slow call from a dead node. A call that takes long therefore triggers health checks, and moves
//! only if another node is serving while its own does not even answer the check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::client::Client;

/// How long a node may be silent during a call before it is sent a health check.
const QUIET: Duration = Duration::from_millis(150);
/// How long its health check may take before the other nodes are checked.
const HEAD_START: Duration = Duration::from_millis(100);
/// The same for a single address, where looking for another node takes several new connections.
const HEAD_START_OF_ONLY_NODE: Duration = Duration::from_millis(500);
/// How long the call's own node still has after another has answered. After an election, all answer at about once.
const GRACE: Duration = Duration::from_millis(200);
/// A node that takes this long to say that it is not serving has waited for a quorum in vain.
const SLOW_PROBE: Duration = Duration::from_millis(500);
/// Timeout of a health check with its connection. A node answers within 750 ms even if it has no quorum.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay between the health checks of a node that is not serving.
const PROBE_PAUSE: Duration = Duration::from_millis(100);
/// New connections that one search opens, divided among the addresses. With one node in three sealed and a balancer that
/// picks at random, fewer than one search in 6 000 fails.
const SEARCH_CONNECTIONS: usize = 8;
/// The minimum interval between searches that fail.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);

/// When an attempt may be given up for another node.
#[derive(Clone, Copy)]
pub(super) struct RerouteRules {
    /// Whether a request that has not been sent moves even to a node that is not serving.
    pub(super) may_skip: bool,
    /// How much longer to wait once the request has been sent, since a health check queues behind it. `None` means that
    /// it then stays at its node.
    pub(super) patience: Option<Duration>,
}

impl Client {
    /// Runs beside an attempt at the node `place`. Returns the place at which to try instead, if the attempt should be
    /// given up.
    pub(super) async fn better_node(
        &self,
        place: usize,
        rules: RerouteRules,
        is_sent: &AtomicBool,
    ) -> usize {
        let (mut quiet, always) = (QUIET, AtomicBool::new(true));
        let needs_serving = if rules.may_skip { is_sent } else { &always };
        let patience =
            || if is_sent.load(Ordering::Relaxed) { rules.patience } else { Some(Duration::ZERO) };
        loop {
            let since = Instant::now();
            sleep(quiet).await;
            if patience().is_none() {
                return std::future::pending().await;
            }
            // Boxed, because few calls get here.
            if let Some(other) = Box::pin(self.compare_nodes(place, since, needs_serving)).await
                && let Some(patience) = patience()
            {
                // Even a sleep of no time would let the request be sent meanwhile.
                if !patience.is_zero() {
                    sleep(patience).await;
                }
                return other;
            }
            quiet = (2 * quiet).min(4 * QUIET);
        }
    }

    /// Returns another node that is serving, unless the node `place` shows first that it is alive.
    async fn compare_nodes(
        &self,
        place: usize,
        since: Instant,
        needs_serving: &AtomicBool,
    ) -> Option<usize> {
        let own = async {
            let begun = Instant::now();
            let mut answer = self.probe(place, since).await;
            // A node that says at once that it is not serving is sealed, and handles the call if it can.
            if answer.is_some() && begun.elapsed() < SLOW_PROBE {
                return;
            }
            while answer != Some(true) {
                let since = Instant::now();
                sleep(PROBE_PAUSE).await;
                answer = self.probe(place, since).await;
            }
        };
        let others = async {
            sleep(if self.inner.nodes.len() == 1 { HEAD_START_OF_ONLY_NODE } else { HEAD_START })
                .await;
            let other = self.first_other(place, needs_serving).await;
            if needs_serving.load(Ordering::Relaxed) {
                sleep(GRACE).await;
            }
            other
        };
        tokio::select! {
            biased;
            () = own => None,
            other = others => Some(other),
        }
    }

    /// Waits until another node than that at `place` qualifies. With a single address, it must be behind that address.
    async fn first_other(&self, place: usize, needs_serving: &AtomicBool) -> usize {
        if self.inner.nodes.len() == 1 {
            while !self.search_behind(place).await {
                sleep(SEARCH_PAUSE).await;
            }
            return place;
        }
        let mut probes = JoinSet::new();
        let probe_after = |probes: &mut JoinSet<_>, other: usize, pause: Duration| {
            let (client, since) = (self.clone(), Instant::now());
            probes.spawn(async move {
                sleep(pause).await;
                (other, client.probe(other, since).await)
            });
        };
        for other in self.order().filter(|other| *other != place) {
            probe_after(&mut probes, other, Duration::ZERO);
        }
        while let Some(Ok((other, answer))) = probes.join_next().await {
            if answer.is_some_and(|serves| serves || !needs_serving.load(Ordering::Relaxed)) {
                return other;
            }
            probe_after(&mut probes, other, PROBE_PAUSE);
        }
        // The runtime is shutting down.
        std::future::pending().await
    }

    /// Returns whether a node is serving, or `None` if it does not answer. Any response after `since` saves the check.
    async fn probe(&self, place: usize, since: Instant) -> Option<bool> {
        let (node, caller) = (&self.inner.nodes[place], &self.inner.caller);
        if let Some(is_serving) = node.response_since(since) {
            return Some(is_serving);
        }
        let _turn = node.probing.lock().await;
        if let Some(is_serving) = node.response_since(since) {
            return Some(is_serving);
        }
        let asked = async { caller.is_serving(node.wire(&caller.tls()).await.ok()?).await };
        timeout(PROBE_TIMEOUT, asked)
            .await
            .ok()?
            .inspect(|is_serving| node.note_response(*is_serving))
    }

    /// Looks for a serving node behind each of `places`. Returns whether one was found.
    pub(super) async fn search_behind_all(&self, places: &[usize]) -> bool {
        let mut searches = JoinSet::new();
        for &place in places {
            let client = self.clone();
            searches.spawn(async move { client.search_behind(place).await });
        }
        while let Some(found) = searches.join_next().await {
            if found.unwrap_or(false) {
                return true;
            }
        }
        false
    }

    /// Opens new connections to an address that may lead to several nodes, and keeps the first whose node is serving.
    /// Returns whether there was one.
    async fn search_behind(&self, place: usize) -> bool {
        let (node, begun) = (&self.inner.nodes[place], Instant::now());
        let mut searched = node.searched.lock().await;
        match *searched {
            Some((ended, found)) if ended > begun => return found,
            Some((ended, false)) if ended.elapsed() < SEARCH_PAUSE => return false,
            _ => {}
        }
        let mut connections = JoinSet::new();
        for number in 1..=(SEARCH_CONNECTIONS / self.inner.nodes.len()).max(2) {
            let inner = self.inner.clone();
            connections.spawn(timeout(PROBE_TIMEOUT, async move {
                let wire = inner.nodes[place].connect(&inner.caller.tls(), number).await.ok()?;
                let connection = wire.connection.clone();
                inner.caller.is_serving(wire).await?.then_some(connection)
            }));
        }
        let mut found = false;
        while !found && let Some(opened) = connections.join_next().await {
            if let Ok(Ok(Some(connection))) = opened {
                node.adopt(connection);
                found = true;
            }
        }
        *searched = Some((Instant::now(), found));
        found
    }
}
