//! Cuts sites off, and moves leadership away from the preferred one.

use std::time::Duration;

use conclave_proto::v1;

use super::{Probe, SiteProbes, call_any, wait_for};
use crate::cluster::PROGRESS_TIMEOUT;
use crate::evidence::SiteOutage;

/// How long the other sites get to take over: several election timeouts.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(6);
/// The manual promises the transfer after 30 seconds of health.
const PREFERENCE_TIMEOUT: Duration = Duration::from_secs(40);

impl SiteProbes {
    /// Reads the forecast for each site, and then tries whether the others serve without it.
    pub(super) async fn cut_off_each_site(&self) -> Probe<Vec<SiteOutage>> {
        let mut outages = Vec::new();
        for (site, nodes) in &self.cluster.plan().sites.nodes {
            let status = self.status().await?;
            let listed = status.sites.into_iter().find(|listed| listed.name == *site);
            let forecast =
                listed.ok_or_else(|| format!("the status lacks the site {site}"))?.if_lost;

            let partition = self.cluster.net().split(nodes);
            let has_served =
                self.commit(&self.key_holders_outside(site), FAILOVER_TIMEOUT).await.is_ok();
            self.cluster.net().heal(partition);

            let outage = SiteOutage { site: site.clone(), forecast, has_served };
            self.cluster.trace().tell(|| format!("{outage:?}"));
            outages.push(outage);
        }
        Ok(outages)
    }

    /// Gives the leadership to another site, and waits for its return.
    pub(super) async fn probe_preference(&self) -> Probe {
        let sites = &self.cluster.plan().sites;
        let Some(preferred) = sites.preferred.as_deref() else { return Ok(()) };
        let Some(&outsider) = self.key_holders_outside(preferred).first() else { return Ok(()) };
        self.make_leader(outsider).await?;

        let has_returned =
            async || (sites.site_of(self.cluster.leader().await?)? == preferred).then_some(());
        wait_for(PREFERENCE_TIMEOUT, "a leader in the preferred site", has_returned).await
    }

    pub(super) async fn make_leader(&self, node: u32) -> Probe {
        let transfer = async || {
            let to = v1::MemberChange::Leader.into();
            let request = v1::ChangeMemberRequest { node, to, ..Default::default() };
            self.operator.change_member(node, request).await;
            (self.cluster.leader().await? == node).then_some(())
        };
        wait_for(PROGRESS_TIMEOUT, "a leadership transfer", transfer).await
    }

    pub(super) fn key_holders_outside(&self, site: &str) -> Vec<u32> {
        let mut nodes = self.cluster.key_holders();
        nodes.retain(|node| self.cluster.plan().sites.site_of(*node) != Some(site));
        nodes
    }

    pub(super) async fn status(&self) -> Probe<v1::ClusterStatus> {
        let nodes = self.cluster.key_holders();
        self.commit(&nodes, PROGRESS_TIMEOUT).await?;

        let send = async |node| self.operator.status(node, v1::StatusRequest::default()).await;
        Ok(call_any(&nodes, PROGRESS_TIMEOUT, "the status", send)
            .await?
            .cluster
            .unwrap_or_default())
    }
}
