//! The context that every request handler uses. It holds the latest view of the state, issues read barriers, and
//! provides the single consistent view against which a call is authorized.

use super::availability::Availability;
use super::call_context::{CallContext, MIN_INDEX, RefusalAuditTarget};
use super::call_rate_limits::CallRateLimits;
use super::deadline::Deadline;
use super::fair_slots::{FairSlots, SlotLimits};
use super::replacement_watch::ReplacementWatch;
use super::view_and_time::ViewAndTime;
use crate::access::credential::PresentedCredential;
use crate::access::jwt_verifier::JwtVerifier;
use crate::access::login_contents::{LoginProof, OpenedLogin};
use crate::client_caches::holder_table::CacheHolders;
use crate::client_caches::streams::OpenStreams;
use crate::config::ApiConfig;
use crate::erasure::progress::PassTracker;
use crate::error::ApiError;
use crate::keyring::device_probes::DecryptedProbes;
use crate::keyring::seal_state::WrappingKeyStore;
use crate::keys::usage_counters::UsageCounters;
use crate::limits::{NODE_STAGGER_MS, REPORT_TIMEOUT};
use crate::metrics::Metrics;
use arc_swap::ArcSwap;
use conclave_core::ids::InstanceId;
use conclave_core::ids::PrincipalId;
use conclave_core::machine::entry::EntryTime;
use conclave_core::membership::claims::ClaimId;
use conclave_core::mutants::Mutant;
use conclave_core::ports::platform::{Clock, Entropy};
use conclave_core::ports::replica::{AppliedStateRecords, Barrier, NodeRole, Replica, Unavailable};
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_formats::Reason;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Checking a webhook's destination resolves its host name, which occupies a thread for up to seconds.
const WEBHOOK_CHECKS: SlotLimits = SlotLimits { running: 4, waiting: 1_024, per_owner: 64 };
/// Each report reads the whole log, and they share one budget of memory, so they take turns.
const INSTANCE_REPORTS: SlotLimits = SlotLimits { running: 1, waiting: 64, per_owner: 2 };
/// Two run at once, so that one large manifest does not hold up all others.
const MANIFESTS: SlotLimits = SlotLimits { running: 2, waiting: 256, per_owner: 16 };

/// Node-wide context for request handlers: configuration, clock, latest view, replica and read barriers.
pub struct NodeContext {
    /// The node's settings.
    pub config: ApiConfig,
    /// The wall and monotonic clocks.
    pub clock: Arc<dyn Clock>,
    /// The small cluster-wide part of the state, as of the last entry reported to the apply observer.
    pub view: ArcSwap<StateView>,
    /// Whether this node is out of service.
    pub availability: Availability,
    /// The probes of auto-unseal devices that this node has decrypted.
    pub decrypted_probes: DecryptedProbes,
    pub(crate) metrics: Arc<Metrics>,
    /// Key uses that are not reported to the cluster yet.
    pub tally: Arc<UsageCounters>,
    pub(super) entropy: Arc<dyn Entropy>,
    /// Verifies JWTs.
    pub issuers: Arc<JwtVerifier>,
    pub(crate) wrapping_keys: Arc<WrappingKeyStore>,
    pub(crate) quota: Arc<CallRateLimits>,
    /// Serializes reads of the audit logs.
    pub(crate) searches: Arc<tokio::sync::Mutex<()>>,
    /// Limits the concurrent checks of webhook destinations.
    pub webhook_checks: FairSlots<PrincipalId>,
    /// The reports that this node computes for teams.
    pub instance_reports: FairSlots<InstanceId>,
    /// The work on manifests, by team or principal.
    pub(super) manifests: FairSlots<uuid::Uuid>,
    /// The progress of this node's erasure pass.
    pub(crate) erasure_pass: Arc<PassTracker>,
    /// The open `WatchKeys` streams.
    pub watches: Arc<OpenStreams>,
    pub(crate) cache_holders: CacheHolders,
    /// The log index of this node's off-site backup: 0 before the first upload, and `None` if the node has no bucket.
    pub offsite_index: parking_lot::Mutex<Option<u64>>,
    /// The age recipient of this node's off-site backups, if it has a bucket.
    pub(crate) offsite_recipient: parking_lot::Mutex<Option<String>>,
    /// The promotion claim on this cluster that this node has found in its bucket.
    pub(crate) offsite_claim: parking_lot::Mutex<Option<ClaimId>>,
    /// What this node knows of a recovery that has replaced its cluster.
    pub(crate) replacement: ReplacementWatch,
    replica: OnceLock<Arc<dyn Replica>>,
}

/// The result of a read barrier: a read point, and the log index that the barrier covers.
pub(crate) struct BarrierView {
    pub(crate) point: ViewAndTime,
    pub(crate) covers: u64,
}

impl NodeContext {
    pub(crate) fn new(config: ApiConfig, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        let issuers = Arc::new(JwtVerifier::new(config.fetch_keys, clock.clone()));
        let quota = Arc::new(CallRateLimits::of(&config));
        let (view, metrics) = (ArcSwap::default(), Arc::default());
        let (searches, tally, replica) = (Arc::default(), Arc::default(), OnceLock::new());
        Self {
            erasure_pass: Arc::new(PassTracker::new(clock.clone())),
            availability: Availability::default(),
            offsite_index: Default::default(),
            offsite_recipient: Default::default(),
            decrypted_probes: DecryptedProbes::default(),
            offsite_claim: Default::default(),
            replacement: ReplacementWatch::default(),
            watches: Arc::default(),
            cache_holders: CacheHolders::new(clock.wall_ms()),
            config,
            clock,
            view,
            metrics,
            tally,
            entropy,
            issuers,
            wrapping_keys: Arc::default(),
            quota,
            searches,
            webhook_checks: FairSlots::new(WEBHOOK_CHECKS),
            instance_reports: FairSlots::new(INSTANCE_REPORTS),
            manifests: FairSlots::new(MANIFESTS),
            replica,
        }
    }

    /// Refuses a call that could have no effect in a rehearsal. `limitation` completes "a rehearsal".
    ///
    /// # Errors
    /// This node is a rehearsal.
    pub fn refuse_in_rehearsal(&self, limitation: &str) -> Result<(), ApiError> {
        if !self.config.is_rehearsal {
            return Ok(());
        }

        Err(ApiError::new(
            Reason::InvalidArgument,
            format!("this node is a rehearsal, which {limitation}"),
            "skip this step; for a real recovery, start again from the original files without --rehearsal",
        ))
    }

    /// Starts work that may block, on another thread unless the node is [single-threaded](ApiConfig::single_threaded).
    pub(crate) fn spawn_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> tokio::task::JoinHandle<T> {
        if self.config.single_threaded {
            tokio::spawn(async move { work() })
        } else {
            tokio::task::spawn_blocking(work)
        }
    }

    /// Sets the replica. Replication needs this node's apply observer to start, so the replica is attached after
    /// construction. A second call is ignored: there is one replica per process.
    pub(crate) fn attach(&self, replica: Arc<dyn Replica>) {
        self.replacement.note_start(State(&*replica.state()).machine().cluster_time_ms);
        let _ = self.replica.set(replica);
    }

    /// Returns the replica, or `None` if it is not attached yet.
    pub(crate) fn attached(&self) -> Option<&Arc<dyn Replica>> {
        self.replica.get()
    }

    /// Returns the replica. Panics if it is not attached yet.
    pub fn replica(&self) -> &Arc<dyn Replica> {
        self.replica.get().expect("services exist only after attach, see Services::new")
    }

    /// Returns how long this node waits before work that any unsealed node can do. Delays are staggered, leader first.
    pub(crate) async fn stagger_delay_ms(&self) -> u64 {
        let replica = self.replica();
        if replica.report(None, REPORT_TIMEOUT).await.role == NodeRole::Leader {
            return 0;
        }
        let before = replica.members().iter().position(|it| it.member == replica.member_id().0);
        (before.map_or(0, |place| place as u64) + 1) * NODE_STAGGER_MS
    }

    /// Fails while this node cannot write its audit records.
    pub(crate) fn can_record(&self) -> Result<(), ApiError> {
        match &self.config.audit.files {
            Some(files) if files.is_blocked() => Err(ApiError::audit_blocked()),
            _ => Ok(()),
        }
    }

    /// Fits the advice of an error to the caller and to the key that is in the way.
    pub fn with_advice_values(&self, call: &CallContext, error: ApiError) -> ApiError {
        let is_denial = error.reason() == Some(Reason::PermissionDenied);
        let is_relevant = is_denial || error.next().steps().next().is_some();
        let Some(replica) = self.attached().filter(|_| is_relevant || call.object().is_some())
        else {
            return error;
        };
        let (point, records) = (self.local(), replica.state());
        let state = State(&*records);

        let lacks_instance = error.metadata().get("object").is_some_and(|kind| kind == "Instance");
        let error = match (error.reason(), call.object()) {
            _ if is_denial => point.with_least_grant(call, &state, error),
            (Some(Reason::NotFound), _) if lacks_instance => {
                point.with_own_instances(call, &state, error)
            }
            (
                Some(Reason::KeyState | Reason::VersionState | Reason::KeyKind),
                Some(RefusalAuditTarget::Key(key)),
            ) => {
                let alias = state.key(key).and_then(|record| record.aliases.first().cloned());
                error
                    .naming_key(&alias.unwrap_or_else(|| key.to_string()))
                    .with("key_id", key.to_string())
            }
            _ => error,
        };
        point.with_usable_steps(call, &state, error)
    }

    /// Waits for a read barrier and returns a read point that reflects every write acknowledged before this call.
    pub async fn fresh(&self, call: &CallContext) -> Result<ViewAndTime, ApiError> {
        call.credential()?;
        if Mutant::NoReadBarrier.active() {
            return Ok(self.local());
        }
        let (times, timeout) = (&self.metrics.barriers, call.deadline.remaining());
        let barrier =
            call.worker.barriers.barrier(self.replica(), times, &self.availability, timeout).await;
        let covered = self.covered(barrier.map_err(|cause| self.availability.refusal(cause))?);
        self.prepare(call, &covered.point).await;
        if call.takes_turns {
            // Boxed, because the future of an encryption would grow.
            Box::pin(call.turn(&covered.point)).await;
        }
        // A barrier covers every index that any node has returned, so a higher `min_index` is invalid.
        match call.min_index {
            Some(seen) if seen > covered.covers => Err(ApiError::field(
                MIN_INDEX,
                format!("log index {seen} is ahead of the cluster, which is at {}", covered.covers),
            )),
            _ => Ok(covered.point),
        }
    }

    /// Fetches the issuer's keys, if needed, so that the caller's JWT can be verified.
    pub(crate) async fn prepare(&self, call: &CallContext, point: &ViewAndTime) {
        let opened = match call.claim() {
            Ok(PresentedCredential::TemporarySignature(_, token)) => {
                call.open_login(&point.view, token).ok()
            }
            _ => None,
        };
        let ((Ok(PresentedCredential::Jwt(jwt)), _)
        | (_, Some(OpenedLogin { proof: LoginProof::Jwt(jwt), .. }))) =
            (call.claim(), opened.as_deref())
        else {
            return;
        };
        self.issuers.prepare(&point.view, jwt, call.deadline.remaining()).await;
    }

    /// Waits for a read barrier that is not batched with those of other calls.
    pub(crate) async fn barrier(&self, timeout: Duration) -> Result<BarrierView, Unavailable> {
        Ok(self.covered(self.replica().read_barrier(timeout).await?))
    }

    fn covered(&self, barrier: Barrier) -> BarrierView {
        // The view is updated before an index is published to barriers, so it is at or above the barrier's index.
        let view = self.view.load_full();
        let now = time_in(&view, barrier.index, barrier.time);
        BarrierView { point: ViewAndTime { view, now }, covers: barrier.index }
    }

    /// Returns a possibly stale read point without a barrier. Use it only for decisions that are checked again later.
    pub fn local(&self) -> ViewAndTime {
        let view = self.view.load_full();
        let now = self.replica().time().max(view.time());
        ViewAndTime { view, now }
    }

    /// Returns `point` updated to the latest view, for when a record turns out to be newer than the point's view.
    pub(crate) fn renewed(&self, point: &ViewAndTime) -> ViewAndTime {
        let view = self.view.load_full();
        let now = time_in(&view, point.view.index(), point.now);
        ViewAndTime { view, now }
    }

    /// Returns the state at or above log `index`, once the view has it too. Used to render a mutation's response.
    pub async fn state_at(
        &self,
        index: u64,
        deadline: &Deadline,
    ) -> Result<Box<dyn AppliedStateRecords>, ApiError> {
        let state = self.replica().state();
        if state.applied_index().min(self.view.load().index()) >= index {
            return Ok(state);
        }
        drop(state);
        // The entry is committed, so a read barrier covers it. Without a barrier this node cannot tell when it has
        // caught up.
        let barrier = self.barrier(deadline.remaining());
        let covered = self.availability.unless_out_of_service(barrier).await.flatten();
        let state = self.replica().state();
        if state.applied_index() >= index {
            return Ok(state);
        }
        Err(ApiError::outcome_unknown(match covered {
            Ok(_) => "the change was committed, but this node has not applied it yet".to_owned(),
            Err(error) => format!("the change was committed, but could not be read back: {error}"),
        }))
    }
}

/// Returns the time at which to evaluate keys in `view`, given that timers due by `time` have run up to index
/// `covered`. A newer view uses its own time: its later entries may predate `time`, and their timers have not run.
fn time_in(view: &StateView, covered: u64, time: EntryTime) -> EntryTime {
    let latest = time.max(view.time());
    match view.index() > covered {
        true => EntryTime { at_ms: view.time().at_ms, ..latest },
        false => latest,
    }
}
