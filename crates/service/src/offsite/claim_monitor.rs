//! The job that raises an alarm while the bucket has a promotion claim on this cluster, and publishes the claim's clearance.
//!
//! A claim never stops the service or the uploads. The cluster that a real promotion replaced has no quorum anyway.

use super::UploadHost;
use super::bucket::ObjectStore;
use super::claims::{Claim, ClaimListing};
use crate::limits::REPORT_TIMEOUT;
use crate::node::Services;
use crate::request::node_context::NodeContext;
use conclave_core::feature_levels;
use conclave_core::health::alarms::{AlarmKind, Alarms};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

/// How often the job looks for a new clearance in the node's state.
const STATE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the job otherwise asks the bucket.
const BUCKET_POLL_INTERVAL: Duration = Duration::from_secs(20);

/// Watches the bucket, also while the node is sealed or has no quorum. Runs until the future is dropped.
pub async fn watch(services: &Services, host: Arc<dyn UploadHost>, alarms: &Alarms) -> Infallible {
    let ctx = &*services.0.ctx;
    let mut monitor = ClaimMonitor { ctx, alarms, raised: None };
    let mut known_clearances = None;
    let mut due = Instant::now();

    loop {
        sleep(STATE_POLL_INTERVAL).await;
        let view = ctx.view.load_full();
        let is_due = Instant::now() >= due || view.members().clearances != known_clearances;
        if !is_due || view.feature_level() < feature_levels::SITES {
            continue;
        }
        let Some(cluster) = ctx.replica().report(None, REPORT_TIMEOUT).await.cluster_id else {
            continue;
        };

        known_clearances.clone_from(&view.members().clearances);
        let host = host.clone();
        // The uploader has the alarm for settings that do not work.
        if let Ok(Ok(bucket)) = ctx.spawn_blocking(move || host.open_bucket()).await {
            monitor.check(&*bucket, cluster).await;
        }
        due = Instant::now() + BUCKET_POLL_INTERVAL;
    }
}

struct ClaimMonitor<'a> {
    ctx: &'a NodeContext,
    alarms: &'a Alarms,
    raised: Option<AlarmKind>,
}

/// After a reload has removed or replaced the bucket, nothing else would end the alarm.
impl Drop for ClaimMonitor<'_> {
    fn drop(&mut self) {
        self.clear();
    }
}

impl ClaimMonitor<'_> {
    /// Updates the alarm. It stays as it is while the bucket cannot be listed.
    async fn check(&mut self, bucket: &dyn ObjectStore, cluster: Uuid) {
        let listing = match ClaimListing::of(bucket, Some(cluster)).await {
            Ok(listing) => listing,
            Err(error) => return tracing::debug!(%error, "cannot list the promotion claims"),
        };

        match listing.active(bucket).await {
            Ok(Some(claim)) => self.handle(bucket, &claim).await,
            Ok(None) => self.clear(),
            Err(error) if listing.shows_active_claim() => {
                let text = format!(
                    "the bucket has a promotion claim on this cluster, which the node cannot read: {error}"
                );
                self.raise(text, error.next);
            }
            Err(error) => tracing::debug!(%error, "cannot read a cleared promotion claim"),
        }
    }

    async fn handle(&mut self, bucket: &dyn ObjectStore, claim: &Claim) {
        let id = claim.id;
        *self.ctx.offsite_claim.lock() = Some(id);

        let clearance = self.ctx.view.load().members().clearance_of(id);
        let Some(clearance) = clearance else {
            let text = format!(
                "the claim {id} in the bucket says that this cluster was replaced in a promotion, by {}; it blocks \
                 any other promotion",
                claim.holder()
            );
            let upgrade = if self.is_upgraded() { "" } else { "upgrade all nodes, " };
            let next = format!(
                "if clients use the promoted cluster, see `conclave manual operations/recovery`; if that was only \
                 a test, stop it, {upgrade}and clear the claim: conclave operator members clear-claim {id}"
            );
            return self.raise(text, next);
        };

        match claim.publish_clearance(bucket, clearance).await {
            Ok(()) => {
                tracing::info!(claim = %id, "the promotion claim is cleared in the bucket");
                self.clear();
            }
            Err(error) => {
                let text = format!(
                    "the claim {id} still blocks a promotion, because the node cannot write its clearance: {error}"
                );
                self.raise(text, error.next);
            }
        }
    }

    fn raise(&mut self, text: String, next: String) {
        // A member of an earlier release could not read a report with the newer kind.
        let kind =
            if self.is_upgraded() { AlarmKind::ClusterClaimed } else { AlarmKind::OtherHistory };

        if let Some(before) = self.raised.replace(kind).filter(|before| *before != kind) {
            self.alarms.clear(before);
        }
        self.alarms.raise(kind, text, next, self.ctx.clock.wall_ms());
    }

    fn clear(&mut self) {
        if let Some(kind) = self.raised.take() {
            self.alarms.clear(kind);
        }
        *self.ctx.offsite_claim.lock() = None;
    }

    fn is_upgraded(&self) -> bool {
        self.ctx.view.load().feature_level() >= feature_levels::REHEARSALS
    }
}
