//! Runs the script of one feature's client.
//!
//! A change is retried under its request ID until it is decided, and only then does the next one begin. The order of the
//! changes is therefore known without the log, and a late attempt must have no effect.

use std::fmt::Debug;
use std::time::Duration;

use conclave_testkit::SeededRng;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::observer::{Observer, decision};
use crate::cluster::Reply;
use crate::net::RunningFlag;
use crate::workload::{WorkloadClient, uuid};

/// Pause before a call is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Shortest pause before a change, in which the probes of the previous change have only one correct outcome.
const MIN_PAUSE_MS: u64 = 100;
/// Longest pause before a change. It decides what these clients add to the cost of a run.
const MAX_PAUSE_MS: u64 = 1_800;

/// The client of one feature. Each probe runs on a clone.
pub(super) trait FeatureClient: Clone + Send + Sync + 'static {
    /// The feature's name in the narrative.
    const NAME: &'static str;
    /// A change, as the history records it.
    type Change: Debug + Send;
    /// A probe, as the history records it.
    type Probe: Debug + Send;
    /// What the script asks to have probed.
    type Target: Copy + PartialEq + Send + Sync;

    /// Runs the script once. Returns `None` if the round was cut short.
    fn round(&mut self, driver: &mut Driver<Self>) -> impl Future<Output = Option<()>> + Send;

    /// Probes `target` on `node`, and returns whether the node has decided.
    fn probe(
        &self,
        observer: &Observer<Self>,
        node: u32,
        target: Self::Target,
    ) -> impl Future<Output = bool> + Send;
}

/// Sends the changes and the probes of a script.
pub(super) struct Driver<F: FeatureClient> {
    pub(super) client: WorkloadClient,
    pub(super) observer: Observer<F>,
    targets: Vec<F::Target>,
    probes: JoinSet<()>,
}

impl<F: FeatureClient> Driver<F> {
    pub(super) fn new(client: WorkloadClient, observer: Observer<F>) -> Self {
        Driver { client, observer, targets: Vec::new(), probes: JoinSet::new() }
    }

    /// Repeats the script during the faults. Once `before_final_probes` ends, probes all its targets again.
    pub(super) async fn run(mut self, mut feature: F, before_final_probes: RunningFlag) {
        while self.observer.going.is() && !self.observer.has_refusal() {
            if feature.round(&mut self).await.is_none() {
                self.pause().await;
            }
        }

        before_final_probes.ended().await;
        let mut nodes = self.observer.cluster.key_holders();
        nodes.retain(|node| !self.observer.cluster.plan().stay_down.contains(node));
        for target in self.targets.clone() {
            for &node in &nodes {
                self.spawn_probe(&feature, node, target, true);
            }
        }
        while self.probes.join_next().await.is_some() {}
    }

    pub(super) fn dice(&mut self) -> &mut SeededRng {
        &mut self.client.dice
    }

    /// Pauses, and then makes and records a change. `send` takes the node and the request ID.
    pub(super) async fn change<T, A: Future<Output = Reply<T>> + Send>(
        &mut self,
        what: F::Change,
        send: impl Fn(u32, String) -> A + Send + Sync,
    ) -> Option<T> {
        self.pause().await?;

        let description = format!("{what:?}");
        self.observer.begin_change(what);
        let answer = self.request(&description, send).await;
        match answer {
            Some(_) => self.observer.acknowledge_change(),
            None => self.observer.discard_change(),
        }
        answer
    }

    /// Sends a valid request until it is decided. A refusal stops the client and is a violation, except the one with which
    /// the cluster starts no period of time during an unconfirmed clock jump.
    pub(super) async fn request<T, A: Future<Output = Reply<T>> + Send>(
        &mut self,
        description: &str,
        send: impl Fn(u32, String) -> A + Send + Sync,
    ) -> Option<T> {
        match self.until_decided(&|node, request_id| send(node, request_id).boxed()).await {
            Ok(answer) => return Some(answer),
            Err(reason) if reason == "TOO_EARLY" => {}
            Err(reason) => {
                self.observer.record_refusal(format!("{description} was refused: {reason}"));
            }
        }
        None
    }

    /// Starts to probe `targets` on all nodes. The script does not wait, because a node may hang.
    pub(super) fn probe(&mut self, feature: &F, targets: &[F::Target]) {
        for &target in targets {
            if !self.targets.contains(&target) {
                self.targets.push(target);
            }
            for node in self.observer.cluster.nodes() {
                self.spawn_probe(feature, node, target, false);
            }
        }
    }

    /// Waits for a random time. Returns `None` once the faults are over.
    pub(super) async fn pause(&mut self) -> Option<()> {
        let pause_ms = MIN_PAUSE_MS + self.dice().below(MAX_PAUSE_MS - MIN_PAUSE_MS);
        timeout(Duration::from_millis(pause_ms), self.observer.going.ended()).await.err().map(drop)
    }

    async fn until_decided<'a, T>(
        &mut self,
        send: &(dyn Fn(u32, String) -> BoxFuture<'a, Reply<T>> + Sync),
    ) -> Result<T, String> {
        let request_id = uuid(self.dice()).to_string();
        loop {
            let node = self.client.node();
            if let Some(result) = decision(send(node, request_id.clone()).await) {
                self.client.tried(node, true);
                return result;
            }
            self.client.tried(node, false);
            sleep(RETRY_PAUSE).await;
        }
    }

    fn spawn_probe(&mut self, feature: &F, node: u32, target: F::Target, retries: bool) {
        let feature = feature.clone();
        let observer = self.observer.clone();
        let probe = async move {
            while !feature.probe(&observer, node, target).await && retries {
                sleep(RETRY_PAUSE).await;
            }
        };
        self.probes.spawn(probe.boxed());
    }
}
