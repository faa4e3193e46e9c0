//! The simulated operator: adds learners and nodes that lost their data to the cluster, and transfers leadership.

use std::time::Duration;

use conclave_proto::v1;
use tokio::time::sleep;

use super::setup::expect;
use super::{WorkloadClient, uuid};
use crate::net::RunningFlag;

/// Interval at which the operator checks for nodes that are waiting to join.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

impl WorkloadClient {
    /// Adds every node that is waiting to join to the cluster, until `duty` ends.
    pub async fn add_waiting_nodes(mut self, duty: RunningFlag) {
        while duty.is() {
            sleep(POLL_INTERVAL).await;
            for node in self.workload.cluster.outsiders() {
                let request = v1::AddMemberRequest {
                    request_id: self.request_id(),
                    node,
                    ..Default::default()
                };
                let asked = self.any_other(node);
                // Ignore the result: a node that is still waiting is found again in the next round.
                drop(self.workload.operator.add_member(asked, request).await);
            }
        }
    }

    /// Invites and starts the plan's learners, one at a time.
    pub async fn add_learners(&mut self) {
        let cluster = self.workload.cluster.clone();
        for node in cluster.plan().voters + 1..=cluster.plan().nodes() {
            let request = v1::InviteMemberRequest { request_id: self.request_id(), node };
            let invited = expect(self.workload.operator.invite_member(1, request).await);
            cluster.join(node, &invited.token).await;
        }
    }

    /// Names the plan's preferred site, if it has one.
    pub async fn prefer_site(&mut self) {
        if let Some(site) = self.workload.cluster.plan().sites.preferred.clone() {
            let request = v1::PreferSiteRequest { request_id: self.request_id(), site };
            expect(self.workload.operator.prefer_site(1, request).await);
        }
    }

    /// Transfers leadership to `node`, or to any other node if `node` is 0.
    pub async fn transfer_leader(&mut self, node: u32) {
        let request = v1::ChangeMemberRequest {
            request_id: self.request_id(),
            node,
            to: v1::MemberChange::Leader.into(),
            ..Default::default()
        };
        let asked = self.any_other(0);
        drop(self.workload.operator.change_member(asked, request).await);
    }

    fn request_id(&mut self) -> String {
        uuid(&mut self.dice).to_string()
    }

    fn any_other(&mut self, node: u32) -> u32 {
        let mut others = self.workload.cluster.nodes();
        others.retain(|other| *other != node);
        others[self.dice.below(others.len() as u64) as usize]
    }
}
