//! Destroys the site that founded the cluster, and brings its nodes back with join tokens.

use std::time::Duration;

use conclave_core::ports::replica::Replica;
use conclave_core::state::State;
use conclave_proto::v1;
use conclave_testkit::SeededRng;
use tokio::time::sleep;

use super::{Probe, SiteProbes, call_any};
use crate::cluster::PROGRESS_TIMEOUT;

/// Several times what nodes without a token need to found a cluster.
const FOUNDING_TIME: Duration = Duration::from_secs(2);
/// XORed into the seed, so that the new members' IDs differ from all earlier ones.
const STREAM: u64 = 0x7369_7465_735F_3200;

impl SiteProbes {
    pub(super) async fn rebuild_first_site(&self) -> Probe {
        let cluster = &self.cluster;
        let mut sites = self.status().await?.sites.into_iter();
        // Without a quorum, nobody could issue the tokens.
        let Some(site) = sites.find(|site| site.nodes.contains(&1) && site.if_lost == "continues")
        else {
            return Ok(());
        };
        // The cluster issues none during a clock jump whose confirmation the faults have prevented.
        if cluster.up().iter().any(|life| State(&*life.raft.state()).machine().held.is_some()) {
            return Ok(());
        }

        let survivors = self.key_holders_outside(&site.name);
        let original = cluster.cluster_id(1);

        let mut dice = SeededRng::new(cluster.plan().seed ^ STREAM);
        for &node in &site.nodes {
            cluster.crash(node, dice.roll());
            cluster.lose_disk(node, &mut dice);
        }

        // The nodes first know only each other, as if the other sites had been added later.
        for &node in &site.nodes {
            let request = || v1::InviteMemberRequest { node, ..Default::default() };
            let send = async |asked| self.operator.invite_member(asked, request()).await;
            let invitation = call_any(&survivors, PROGRESS_TIMEOUT, "a join token", send).await?;
            cluster.give_join_token(node, &invitation.token);
            cluster.set_initial_members(node, site.nodes.clone());
            cluster.start(node).await;
        }
        sleep(FOUNDING_TIME).await;

        for &node in &site.nodes {
            if let Some(other) = cluster.cluster_id(node).filter(|id| Some(*id) != original) {
                return Err(format!("node {node} has founded the cluster {other}"));
            }
            cluster.crash(node, dice.roll());
            cluster.set_initial_members(node, cluster.nodes());
            cluster.start(node).await;
        }

        for &node in &site.nodes {
            let life = cluster.life(node).ok_or_else(|| format!("node {node} has stopped"))?;
            let joined = life.raft.read_barrier(PROGRESS_TIMEOUT).await;
            joined.map_err(|error| format!("node {node} has not joined: {error}"))?;
        }
        Ok(())
    }
}
