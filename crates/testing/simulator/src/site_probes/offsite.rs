//! Waits for uploads, and makes and clears promotion claims.

use std::sync::Arc;
use std::time::Duration;

use conclave_core::health::alarms::AlarmKind;
use conclave_core::membership::claims::ClaimId;
use conclave_proto::v1;

use super::{Probe, SiteProbes, call_any, wait_for};
use crate::bucket_history::StoredBackups;
use crate::cluster::PROGRESS_TIMEOUT;
use crate::cluster::host::NodeIncarnation;

/// An uploader that has failed retries at least every minute, and may then need two more rounds.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(70);
/// The manual promises the alarm within a minute.
const ALARM_TIMEOUT: Duration = Duration::from_secs(60);

impl SiteProbes {
    /// Commits a change, and waits until each running uploader has it in the bucket and reports no failure.
    pub(crate) async fn upload_change(&self) -> Probe {
        let index = self.commit(&self.cluster.key_holders(), PROGRESS_TIMEOUT).await?;

        let mut backups = StoredBackups::default();
        let mut applied = 0;
        let is_uploaded = async || {
            for change in &self.cluster.bucket().history.changes[applied..] {
                backups.apply(change);
                applied += 1;
            }

            let is_current = |life: Arc<NodeIncarnation>| {
                let mut own = backups.0.iter().filter(|(id, _)| id.node == life.node);
                own.any(|(_, backup)| backup.index() >= Some(index))
                    && alarm_text(&life, AlarmKind::OffsiteBackupFails).is_none()
            };
            self.uploaders().all(is_current).then_some(())
        };
        wait_for(UPLOAD_TIMEOUT, &format!("the upload of index {index}"), is_uploaded).await
    }

    pub(super) async fn probe_claims(&self) -> Probe {
        // A client may have left this claim, and may have cleared it too.
        let first = self.cluster.claim().await;
        self.request_clearance(first).await?;
        self.wait_until_unclaimed().await?;

        let second = self.cluster.claim().await;
        self.wait_for_alarm(second).await?;
        self.request_clearance(first).await?;
        self.upload_change().await?;
        self.wait_for_alarm(second).await?;
        if self.cluster.active_claim().await != Some(second) {
            return Err(format!("clearing the claim {first} has cleared {second}"));
        }

        self.request_clearance(second).await?;
        self.wait_until_unclaimed().await
    }

    pub(super) async fn request_clearance(&self, claim: ClaimId) -> Probe {
        let request = || v1::ClearClaimRequest { claim: claim.to_string(), ..Default::default() };
        let send = async |node| self.operator.clear_claim(node, request()).await;
        call_any(&self.cluster.key_holders(), ALARM_TIMEOUT, "a clearance", send).await.map(drop)
    }

    pub(super) async fn wait_until_unclaimed(&self) -> Probe {
        let is_unclaimed = async || {
            let is_quiet =
                self.uploaders().all(|life| alarm_text(&life, AlarmKind::ClusterClaimed).is_none());
            (is_quiet && self.cluster.active_claim().await.is_none()).then_some(())
        };
        wait_for(ALARM_TIMEOUT, "the end of a cleared claim", is_unclaimed).await
    }

    async fn wait_for_alarm(&self, claim: ClaimId) -> Probe {
        let id = claim.to_string();
        let is_raised = async || {
            let mut texts =
                self.uploaders().map(|life| alarm_text(&life, AlarmKind::ClusterClaimed));
            texts.all(|text| text.is_some_and(|text| text.contains(&id))).then_some(())
        };
        wait_for(ALARM_TIMEOUT, &format!("the alarm for the claim {id}"), is_raised).await
    }

    fn uploaders(&self) -> impl Iterator<Item = Arc<NodeIncarnation>> {
        self.cluster.up().into_iter().filter(|life| life.uploader.is_some())
    }
}

fn alarm_text(life: &NodeIncarnation, kind: AlarmKind) -> Option<String> {
    life.alarms.list().into_iter().find(|alarm| alarm.kind == kind).map(|alarm| alarm.text)
}
