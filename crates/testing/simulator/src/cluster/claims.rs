//! False promotion claims, as the promotion of a cloned node leaves them in the bucket.

use conclave_core::membership::claims::ClaimId;
use conclave_service::offsite::claims::{self, Claimant};
use uuid::Uuid;

use super::SimCluster;

const NEVER_FAILS: &str = "no fault hits an operator's request";

impl SimCluster {
    /// Claims the cluster unless it is claimed, and returns the newest claim. The claims differ only in their numbers.
    pub(crate) async fn claim(&self) -> ClaimId {
        let bucket = self.bucket_client();
        let claimant = Claimant { node: 2, member: 2, position: None };
        claims::make(&bucket, self.id(), claimant).await.expect(NEVER_FAILS);

        let all = claims::list(&bucket, Some(self.id())).await.expect(NEVER_FAILS);
        all.last().expect("a claim was just made").id
    }

    /// Returns the claim that would block a promotion.
    pub(crate) async fn active_claim(&self) -> Option<ClaimId> {
        Some(claims::active(&self.bucket_client(), self.id()).await.expect(NEVER_FAILS)?.id)
    }

    fn id(&self) -> Uuid {
        self.seats().values().find_map(|seat| seat.cluster_id).expect("the cluster has formed")
    }
}
