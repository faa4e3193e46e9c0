//! This member's view of the membership and the leader, and requests to other members.

use super::address_book::with_addresses_of;
use super::{LocalMember, RETRY_PAUSE};
use crate::adapter::types::Membership;
use crate::apply::read_applied;
use crate::transport::messages::{PeerRequest, PeerResponse};
use crate::transport::{PeerTarget, target_of};
use conclave_core::membership::MembersRecord;
use conclave_core::ports::replica::{Member, Unavailable};
use conclave_core::state::State;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

impl LocalMember {
    /// Returns whether openraft is in the leader role.
    pub(crate) fn is_leader(&self) -> bool {
        self.server(|now| now.state == ServerState::Leader) == Some(true)
    }

    /// Returns when this member is not the leader, or begins to stop.
    pub(crate) async fn leadership_ends(&self) {
        let Some(raft) = self.raft.get() else { return };
        let mut metrics = raft.server_metrics();

        tokio::select! {
            biased;
            _ = metrics.wait_until(|now| now.state != ServerState::Leader) => {}
            () = self.stops() => {}
        }
    }

    /// The leader that this member knows of.
    pub(crate) fn leader(&self) -> Option<(u64, Member)> {
        self.server(|server| {
            let id = server.current_leader?;
            let node = server.membership_config.membership().get_node(&id)?.clone();
            Some((id, node))
        })?
    }

    /// Returns only the current leader's member id, which avoids cloning its member record.
    pub(crate) fn leader_id(&self) -> Option<u64> {
        self.server(|server| server.current_leader)?
    }

    /// Returns when another leader than `leader` is known.
    pub(crate) async fn leader_other_than(&self, leader: u64) {
        let Some(raft) = self.raft.get() else {
            return std::future::pending().await;
        };
        let mut metrics = raft.server_metrics();
        loop {
            let now = metrics.borrow_and_update().current_leader;
            if now.is_some_and(|now| now != leader) {
                return;
            }
            if metrics.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Sleeps briefly before a retry. If no leader is known, returns as soon as one appears.
    pub(crate) async fn pause_for_leader(&self) {
        let pause = tokio::time::sleep(RETRY_PAUSE);
        match self.raft.get() {
            Some(raft) if self.leader().is_none() => {
                let mut metrics = raft.server_metrics();
                tokio::pin!(pause);
                loop {
                    tokio::select! {
                        () = &mut pause => return,
                        changed = metrics.changed() => {
                            if changed.is_ok() && self.leader().is_some() {
                                return;
                            }
                            if changed.is_err() {
                                return pause.await;
                            }
                        }
                    }
                }
            }
            _ => pause.await,
        }
    }

    /// Returns the membership from the running Raft instance or, before that has started, from the state file.
    pub(crate) fn membership(&self) -> io::Result<Arc<Membership>> {
        match self.server(|server| server.membership_config.clone()) {
            Some(membership) => Ok(membership),
            None => Ok(Arc::new(read_applied(&self.state.read())?.membership)),
        }
    }

    /// The members with their current addresses, ascending by node id.
    pub(crate) fn members(&self) -> Vec<Member> {
        let stored = self.membership().unwrap_or_default();
        let membership = stored.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let current = |node: &Member| match node.member == self.id() {
            true => with_addresses_of(node, &self.config.member),
            false => self.addresses.current(node),
        };
        let mut members: Vec<Member> = membership
            .nodes()
            .map(|(id, node)| Member { voter: voters.contains(id), ..current(node) })
            .collect();
        if members.is_empty() {
            members = self.configured_members();
        }
        members.sort_by_key(|member| member.node_id);
        members
    }

    /// The voting members, ascending by node id.
    pub(crate) fn voters(&self) -> Vec<Member> {
        self.members().into_iter().filter(|member| member.voter).collect()
    }

    /// Returns the configured initial members, for use before there is a membership. Peers get member id 0.
    fn configured_members(&self) -> Vec<Member> {
        let own = &self.config.member;
        let configured = self.config.initial_members.iter().map(|initial| {
            if initial.id == own.node_id {
                return Member { voter: true, ..own.clone() };
            }
            Member {
                node_id: initial.id,
                api: initial.api.clone(),
                peer: initial.peer.clone(),
                voter: true,
                ..Member::default()
            }
        });

        let mut seen = BTreeSet::new();
        configured.filter(|member| seen.insert(member.node_id)).collect()
    }

    /// Returns the desired membership from the latest applied state.
    pub(crate) fn desired_members(&self) -> MembersRecord {
        State(self.applier.newest().records()).members()
    }

    pub(crate) async fn ask(
        &self,
        member: &Member,
        request: PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, Unavailable> {
        let transport = self.transport().ok_or(Unavailable::Stopping)?;
        let known = Some(member.member).filter(|id| *id != 0);
        let to = PeerTarget { member: known, ..target_of(member.member, member) };
        let asked = transport.call(to, request, timeout);
        asked.await.map_err(|error| Unavailable::Unreachable(error.to_string()))
    }
}
