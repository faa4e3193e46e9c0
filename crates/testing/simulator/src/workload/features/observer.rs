//! Records the history of one feature.

use std::sync::{Arc, Mutex, MutexGuard};

use conclave_core::ports::replica::Replica;
use conclave_core::state::State;
use conclave_testkit::trace::{Micros, TraceEventKind};

use super::CLIENT;
use super::driver::FeatureClient;
use crate::cluster::{Reply, SimCluster};
use crate::feature_history::{ChangeRecord, FeatureHistory, OK, ProbeRecord, WRONG_DATA};
use crate::net::RunningFlag;

/// The reasons with which a node says that it cannot decide a call at present.
const UNAVAILABLE: [&str; 4] = ["NO_QUORUM", "SEALED", "AUDIT_BLOCKED", "RATE_LIMITED"];

type HistoryOf<F> = FeatureHistory<<F as FeatureClient>::Change, <F as FeatureClient>::Probe>;

/// Writes a feature's history and the trace. Clones share the history.
#[derive(Clone)]
pub(super) struct Observer<F: FeatureClient> {
    pub(super) cluster: SimCluster,
    /// Ends with the faults.
    pub(super) going: RunningFlag,
    history: Arc<Mutex<HistoryOf<F>>>,
}

/// Where and when a probe began.
#[derive(Clone, Copy)]
pub(super) struct ProbeStart {
    pub(super) node: u32,
    pub(super) invoked: Micros,
    pub(super) applied_time_ms: u64,
}

impl<F: FeatureClient> Observer<F> {
    pub(super) fn new(cluster: &SimCluster, going: &RunningFlag) -> Self {
        Observer { cluster: cluster.clone(), going: going.clone(), history: Arc::default() }
    }

    pub(super) fn begin_change(&self, what: F::Change) {
        self.trace(0, &format!("{what:?} begins"));
        let invoked = self.cluster.trace().stamp();
        self.history().changes.push(ChangeRecord { what, invoked, acknowledged: None });
    }

    pub(super) fn acknowledge_change(&self) {
        self.trace(0, "the change is acknowledged");
        let acknowledged = Some(self.cluster.trace().stamp());
        self.history().changes.last_mut().expect("a change has begun").acknowledged = acknowledged;
    }

    /// Forgets the pending change, which was refused and so must have no effect.
    pub(super) fn discard_change(&self) {
        self.trace(0, "the change is refused");
        self.history().changes.pop();
    }

    pub(super) fn record_refusal(&self, description: String) {
        self.trace(0, &description);
        self.history().refusal = Some(description);
    }

    pub(super) fn has_refusal(&self) -> bool {
        self.history().refusal.is_some()
    }

    pub(super) fn begin_probe(&self, node: u32) -> ProbeStart {
        let state = self.cluster.life(node).map(|life| life.raft.state());
        let applied_time_ms = state.map_or(0, |state| State(&*state).machine().time().unscaled_ms);
        ProbeStart { node, invoked: self.cluster.trace().stamp(), applied_time_ms }
    }

    /// Records a probe if the node has decided it, and returns whether it has. A successful reply holds the outcome.
    pub(super) fn end_probe(&self, start: ProbeStart, what: F::Probe, reply: Reply<&str>) -> bool {
        let Some(result) = decision(reply) else { return false };
        let outcome = result.map_or_else(|reason| reason, str::to_owned);
        let ProbeStart { node, invoked, applied_time_ms } = start;
        self.trace(node, &format!("node {node} since {invoked} µs: {what:?} -> {outcome}"));

        let returned = self.cluster.trace().stamp();
        let time_ms = applied_time_ms..=self.cluster.reached_ms();
        self.history().probes.push(ProbeRecord { what, node, invoked, returned, time_ms, outcome });
        true
    }

    pub(super) fn take(&self) -> HistoryOf<F> {
        std::mem::take(&mut self.history())
    }

    fn trace(&self, node: u32, text: &str) {
        self.cluster.trace().note(TraceEventKind::Call, (CLIENT, node), text.as_bytes());
        self.cluster.trace().tell(|| format!("client of {}: {text}", F::NAME));
    }

    fn history(&self) -> MutexGuard<'_, HistoryOf<F>> {
        self.history.lock().unwrap()
    }
}

/// Returns the response or the reason of the refusal, or `None` if the call must be sent again to learn either.
pub(super) fn decision<T>(reply: Reply<T>) -> Option<Result<T, String>> {
    match reply {
        Reply::Answer(answer) => Some(Ok(answer)),
        Reply::Refused(reason) if !UNAVAILABLE.contains(&reason.as_str()) => Some(Err(reason)),
        Reply::Refused(_) | Reply::NotReached | Reply::Unknown => None,
    }
}

/// Returns the outcome of a successful call.
pub(super) fn outcome_of(has_right_data: bool) -> &'static str {
    if has_right_data { OK } else { WRONG_DATA }
}
