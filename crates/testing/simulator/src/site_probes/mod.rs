//! What an operator tries on a healed cluster that has sites or a bucket. These probes take too long for the fault phase.

mod failback;
mod offsite;
mod outages;

use std::time::Duration;

use conclave_core::ports::platform::Clock;
use conclave_proto::v1;
use tokio::time::{sleep, timeout};

use crate::cluster::{PROGRESS_TIMEOUT, Reply, SimCluster};
use crate::evidence::SiteProbeResults;
use crate::workload::api_client::SimApiClient;
use crate::workload::custodians::Custodians;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The result of a step. The error says what has not happened.
type Probe<T = ()> = Result<T, String>;

/// The operator and the custodians of a healed cluster.
#[derive(Clone)]
pub(crate) struct SiteProbes {
    cluster: SimCluster,
    operator: SimApiClient,
    custodians: Custodians,
}

impl SiteProbes {
    pub(crate) fn new(operator: SimApiClient, custodians: Custodians) -> Self {
        Self { cluster: operator.cluster().clone(), operator, custodians }
    }

    /// Runs the probes that the plan calls for. They replace nodes, so they come last in a run.
    pub(crate) async fn run(&self, results: &mut SiteProbeResults) -> Probe {
        let plan = self.cluster.plan();
        if plan.offsite.is_some() {
            self.unseal().await?;
            results.mishandled_claim = self.probe_claims().await.err();
        }
        if plan.sites.is_empty() {
            return Ok(());
        }

        self.correct_clocks();
        self.unseal().await?;
        results.outages = self.cut_off_each_site().await?;

        for node in &plan.stay_down {
            self.cluster.start(*node).await;
        }
        self.unseal().await?;
        results.misplaced_leader = self.probe_preference().await.err();
        results.failed_rejoin = self.rebuild_first_site().await.err();
        Ok(())
    }

    /// A node with a wrong clock is unfit to lead.
    fn correct_clocks(&self) {
        let now_ms = self.cluster.reached_ms().cast_signed();
        for node in self.cluster.nodes() {
            self.cluster.adjust_clock(node, |clock| {
                clock.set_drift_ppm(0);
                clock.jump_ms(now_ms - clock.wall_ms().cast_signed());
            });
        }
    }

    async fn unseal(&self) -> Probe {
        let unsealed = timeout(PROGRESS_TIMEOUT, self.custodians.clone().unseal_all()).await;
        self.cluster.note_unsealed_witnesses();
        unsealed.map_err(|_| "a node stays sealed".to_owned())
    }

    /// Commits a change through one of `nodes`, and returns its log index.
    async fn commit(&self, nodes: &[u32], within: Duration) -> Probe<u64> {
        let request = v1::RecordSiteDrillRequest::default;
        let send = async |node| self.operator.record_site_drill(node, request()).await;
        Ok(call_any(nodes, within, "a change", send).await?.log_index)
    }
}

/// Sends a request to `nodes` in turn, until one succeeds.
async fn call_any<T>(
    nodes: &[u32],
    within: Duration,
    what: &str,
    send: impl AsyncFn(u32) -> Reply<T>,
) -> Probe<T> {
    let mut turns = nodes.iter().cycle();
    let mut last_reply = Reply::NotReached;
    let attempt = async || match send(*turns.next()?).await {
        Reply::Answer(answer) => Some(answer),
        failure => {
            last_reply = failure.map(drop);
            None
        }
    };

    let answer = wait_for(within, what, attempt).await;
    answer.map_err(|error| format!("{error}; the last reply was {last_reply:?}"))
}

/// Repeats `attempt` until it returns a value.
async fn wait_for<T>(
    within: Duration,
    what: &str,
    mut attempt: impl AsyncFnMut() -> Option<T>,
) -> Probe<T> {
    let polling = async {
        loop {
            if let Some(value) = attempt().await {
                return value;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(within, polling)
        .await
        .map_err(|_| format!("timed out after {within:?} waiting for {what}"))
}

#[cfg(test)]
mod tests;
