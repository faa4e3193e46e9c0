//! The gate: what stands before every call. It knows the newest view, asks for read barriers, and gives the
//! one view from which a call is judged.

use crate::call::{Call, MIN_INDEX};
use crate::config::ApiConfig;
use crate::credential::Claim;
use crate::deadline::Deadline;
use crate::error::ApiError;
use crate::issuers::Issuers;
use crate::limits::{REPORT_TIMEOUT, TURN_MS};
use crate::metrics::Metrics;
use crate::quota::Quota;
use crate::read_point::ReadPoint;
use crate::tally::Tally;
use arc_swap::ArcSwap;
use conclave_core::entry::Stamp;
use conclave_core::mutants::Mutant;
use conclave_core::replica::{Barrier, NodeRole, Replica, StateRead, Unavailable};
use conclave_core::seams::Clock;
use conclave_core::view::View;
use http::{Extensions, HeaderMap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// One a node.
pub(crate) struct Gate {
    pub(crate) config: ApiConfig,
    pub(crate) clock: Arc<dyn Clock>,
    /// The small global state as of the newest entry that the observer was told of.
    pub(crate) view: ArcSwap<View>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) tally: Arc<Tally>,
    issuers: Arc<Issuers>,
    quota: Arc<Quota>,
    /// Held by whoever reads audit records.
    pub(crate) searches: Arc<tokio::sync::Mutex<()>>,
    replica: OnceLock<Arc<dyn Replica>>,
}

/// A point and the log index that its barrier covers.
pub(crate) struct Covered {
    pub(crate) point: ReadPoint,
    pub(crate) covers: u64,
}

impl Gate {
    pub(crate) fn new(config: ApiConfig, clock: Arc<dyn Clock>) -> Gate {
        let issuers = Arc::new(Issuers::new(config.fetch_keys, clock.clone()));
        let quota = Arc::new(Quota::of(&config));
        let (view, metrics) = (ArcSwap::default(), Arc::default());
        let (searches, tally, replica) = (Arc::default(), Arc::default(), OnceLock::new());
        Gate { config, clock, view, metrics, tally, issuers, quota, searches, replica }
    }

    /// Replication starts with the observer of this node, so it comes after it. A second call is
    /// ignored: there is one replica a process.
    pub(crate) fn attach(&self, replica: Arc<dyn Replica>) {
        let _ = self.replica.set(replica);
    }

    /// The replica, once there is one.
    pub(crate) fn attached(&self) -> Option<&Arc<dyn Replica>> {
        self.replica.get()
    }

    /// The replica.
    pub(crate) fn replica(&self) -> &Arc<dyn Replica> {
        self.replica.get().expect("services exist only after attach, see Services::new")
    }

    /// How long this node leaves work to others that any unsealed node can do. The leader begins.
    pub(crate) async fn turn_ms(&self) -> u64 {
        let replica = self.replica();
        if replica.report(None, REPORT_TIMEOUT).await.role == NodeRole::Leader {
            return 0;
        }
        let before = replica.members().iter().position(|it| it.member == replica.member_id().0);
        (before.map_or(0, |place| place as u64) + 1) * TURN_MS
    }

    /// Fails while this node cannot write its audit records.
    pub(crate) fn can_record(&self) -> Result<(), ApiError> {
        match &self.config.audit.files {
            Some(files) if files.is_blocked() => Err(ApiError::audit_blocked()),
            _ => Ok(()),
        }
    }

    /// Reads what a request brings beside its message.
    pub(crate) fn call<T>(&self, request: &tonic::Request<T>) -> Result<Call, ApiError> {
        self.call_of(request.metadata().as_ref(), request.extensions())
    }

    /// The same from the parts of an HTTP request.
    pub(crate) fn call_of(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Call, ApiError> {
        let (issuers, quota) = (self.issuers.clone(), self.quota.clone());
        Call::of(headers, extensions, &self.config, &self.clock, issuers, quota)
    }

    /// A point that covers everything acknowledged before this call: a read barrier, then one view.
    pub(crate) async fn fresh(&self, call: &Call) -> Result<ReadPoint, ApiError> {
        call.credential()?;
        if Mutant::NoReadBarrier.active() {
            return Ok(self.local());
        }
        let (times, timeout) = (&self.metrics.barriers, call.deadline.remaining());
        let barrier = call.rounds.barrier(self.replica(), times, timeout).await?;
        let covered = self.covered(barrier);
        self.prepare(call, &covered.point).await;
        // A barrier covers whatever any node has ever answered with.
        match call.min_index {
            Some(seen) if seen > covered.covers => Err(ApiError::field(
                MIN_INDEX,
                format!("the cluster is at log index {}, {seen} is ahead of it", covered.covers),
            )),
            _ => Ok(covered.point),
        }
    }

    /// Has what it takes to tell who calls.
    pub(crate) async fn prepare(&self, call: &Call, point: &ReadPoint) {
        if let Ok(Claim::Jwt(jwt)) = call.claim() {
            self.issuers.prepare(&point.view, jwt, call.deadline.remaining()).await;
        }
    }

    /// A barrier on its own.
    pub(crate) async fn barrier(&self, timeout: Duration) -> Result<Covered, Unavailable> {
        Ok(self.covered(self.replica().read_barrier(timeout).await?))
    }

    fn covered(&self, barrier: Barrier) -> Covered {
        // The observer is told before an index is published to barriers: the view is at or above it.
        let view = self.view.load_full();
        let now = time_in(&view, barrier.index, barrier.time);
        Covered { point: ReadPoint { view, now }, covers: barrier.index }
    }

    /// What this node knows without asking anybody: only for what is judged again later.
    pub(crate) fn local(&self) -> ReadPoint {
        let view = self.view.load_full();
        let now = self.replica().time().max(view.time());
        ReadPoint { view, now }
    }

    /// The same time with the newest view: for a view that turned out to be older than a record.
    pub(crate) fn renewed(&self, point: &ReadPoint) -> ReadPoint {
        let view = self.view.load_full();
        let now = time_in(&view, point.view.index(), point.now);
        ReadPoint { view, now }
    }

    /// The state at or above the entry that a mutation became, from which its answer is rendered.
    pub(crate) async fn state_at(
        &self,
        index: u64,
        deadline: &Deadline,
    ) -> Result<Box<dyn StateRead>, ApiError> {
        let state = self.replica().state();
        if state.applied_index() >= index {
            return Ok(state);
        }
        drop(state);
        // The entry is committed, so a barrier covers it; without one this node cannot tell when it
        // has caught up.
        let covered = self.barrier(deadline.remaining()).await;
        let state = self.replica().state();
        if state.applied_index() >= index {
            return Ok(state);
        }
        Err(ApiError::outcome_unknown(match covered {
            Ok(_) => "the change was made, but this node does not have it yet".to_owned(),
            Err(error) => format!("the change was made, but could not be read back: {error}"),
        }))
    }
}

/// The time by which keys in a view are judged, if what was due by `time` is done up to log index `covered`. Entries above
/// that can be older than the time. What comes due because of them is in no entry yet, so it has not happened.
fn time_in(view: &View, covered: u64, time: Stamp) -> Stamp {
    let latest = time.max(view.time());
    match view.index() > covered {
        true => Stamp { at_ms: view.time().at_ms, ..latest },
        false => latest,
    }
}
