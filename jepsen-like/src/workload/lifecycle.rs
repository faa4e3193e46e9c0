//! Many clients that create, rotate, disable and enable keys, each its own keys.
//!
//! One client is the only writer of its keys, so the order of the changes of a key is known, and at most
//! the last one has an unknown outcome.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use uuid::Uuid;

use super::{InFlightCallGuard, block_on};
use crate::failure::{Failure, Result};
use crate::history::{ClientOperation, History, Outcome, RecordedCall};
use crate::scale::generator;
use crate::sdk::{ClusterConnector, NodeSession};

/// Parameters of the key lifecycle workload.
#[derive(Clone)]
pub struct LifecycleWorkloadConfig {
    /// Number of concurrent clients.
    pub clients: u32,
    /// Prefix of every alias, so that several runs on one cluster do not collide.
    pub prefix: String,
    /// Seed for all random choices.
    pub seed: u64,
    /// Timeout of each call.
    pub timeout: Duration,
}

/// A running key lifecycle workload.
pub struct LifecycleWorkload {
    history: Arc<History>,
    shared: Arc<LifecycleCounters>,
    thread: JoinHandle<Result<()>>,
}

#[derive(Default)]
struct LifecycleCounters {
    stop: AtomicBool,
    in_flight: AtomicUsize,
    acknowledged: AtomicU64,
}

impl LifecycleWorkload {
    /// Starts the clients, spread over the nodes.
    pub fn start(access: ClusterConnector, plan: LifecycleWorkloadConfig) -> LifecycleWorkload {
        let history = Arc::new(History::default());
        let shared = Arc::new(LifecycleCounters::default());
        let (to_history, to_shared) = (history.clone(), shared.clone());
        let thread = thread::spawn(move || {
            block_on(async move {
                let local = tokio::task::LocalSet::new();
                let sessions = access.sessions(plan.timeout)?;
                for client in 0..plan.clients {
                    let worker = LifecycleClient {
                        client,
                        sessions: sessions.clone(),
                        plan: plan.clone(),
                        rng: generator(plan.seed, u64::from(client) + 1),
                        history: to_history.clone(),
                        shared: to_shared.clone(),
                    };
                    local.spawn_local(worker.run());
                }
                local.await;
                Ok(())
            })
        });
        LifecycleWorkload { history, shared, thread }
    }

    /// Returns the number of changes that are awaiting a response.
    pub fn in_flight(&self) -> usize {
        self.shared.in_flight.load(Ordering::SeqCst)
    }

    /// Changes that were acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::SeqCst)
    }

    /// Stops the clients after their current calls, and returns the recorded history.
    pub fn stop(self) -> Result<Arc<History>> {
        self.shared.stop.store(true, Ordering::SeqCst);
        self.thread
            .join()
            .unwrap_or_else(|_| Err(Failure::harness("the load's thread panicked")))?;
        Ok(self.history)
    }
}

struct LifecycleClient {
    client: u32,
    sessions: Vec<NodeSession>,
    plan: LifecycleWorkloadConfig,
    rng: StdRng,
    history: Arc<History>,
    shared: Arc<LifecycleCounters>,
}

impl LifecycleClient {
    async fn run(mut self) {
        let mut number = 0;
        while !self.stopped() {
            let alias = format!("{}-{}-{number}", self.plan.prefix, self.client);
            self.live(&alias).await;
            number += 1;
        }
    }

    /// Creates one key and applies a few random changes to it.
    async fn live(&mut self, alias: &str) {
        let mut op = ClientOperation::Create;
        for _ in 0..self.rng.random_range(3..9) {
            let Some(enabled) = self.carry_out(op, alias).await else { return };
            op = match (enabled, self.rng.random_bool(0.5)) {
                (true, true) => ClientOperation::Rotate,
                (true, false) => ClientOperation::Disable,
                (false, _) => ClientOperation::Enable,
            };
            if self.stopped() {
                return;
            }
        }
    }

    /// Retries one change with the same request id on successive nodes, until its outcome is known or the workload
    /// stops. On success, returns whether the key is enabled.
    async fn carry_out(&mut self, op: ClientOperation, alias: &str) -> Option<bool> {
        let request_id = Uuid::from_u128(self.rng.random());
        let mut place = self.rng.random_range(0..self.sessions.len());
        loop {
            match self.call(place, op, alias, request_id).await {
                Outcome::Changed(key) => return Some(key.enabled),
                Outcome::Unavailable(_) | Outcome::Unknown(_) if !self.stopped() => {
                    place = (place + 1) % self.sessions.len();
                    // Back off: a refused connection fails immediately, which would make this a busy loop.
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                _ => return None,
            }
        }
    }

    async fn call(
        &self,
        place: usize,
        op: ClientOperation,
        alias: &str,
        request_id: Uuid,
    ) -> Outcome {
        let session = &self.sessions[place];
        let in_flight = InFlightCallGuard::enter(&self.shared.in_flight);
        let invoked = self.history.now();
        let outcome = session.change(op, alias, request_id).await;
        let returned = self.history.now();
        drop(in_flight);
        if matches!(outcome, Outcome::Changed(_)) {
            self.shared.acknowledged.fetch_add(1, Ordering::SeqCst);
        }
        self.history.record(RecordedCall {
            client: self.client,
            node: session.node,
            op,
            key: alias.to_owned(),
            request_id: Some(request_id),
            invoked,
            returned,
            outcome: outcome.clone(),
        });
        outcome
    }

    fn stopped(&self) -> bool {
        self.shared.stop.load(Ordering::SeqCst)
    }
}
