//! Discovers peers and exchanges introductions (`Hello` requests) with them.

use crate::membership::PeerTracker;
use crate::transport::messages::{HelloResponse, PeerIntroduction, PeerRequest, PeerResponse};
use crate::transport::target_of;
use crate::transport::{PeerTarget, TransportError};
use conclave_core::ports::replica::Member;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

/// How long a peer has to answer an introduction.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of peer addresses learned from other nodes.
const MAX_LEARNED_PEERS: usize = 64;

/// Sends the introduction concurrently to all `peers` that are not in `answered`, and returns the responses.
pub(super) async fn introduce(
    manager: &PeerTracker,
    own: &PeerIntroduction,
    peers: &[PeerTarget],
    answered: &BTreeMap<u32, HelloResponse>,
) -> Vec<(u32, HelloResponse)> {
    let Some(transport) = manager.local.transport() else {
        return Vec::new();
    };
    let open = peers.iter().filter(|peer| !answered.contains_key(&peer.node_id));
    let asked = open.map(|peer| async move {
        let request = PeerRequest::Hello(own.clone());
        match transport.call(peer.clone(), request, HELLO_TIMEOUT).await {
            Ok(PeerResponse::Hello(answer)) => manager.meet(peer.node_id, *answer),
            Ok(other) => {
                tracing::warn!(
                    peer = peer.node_id,
                    ?other,
                    "a peer sent an unexpected handshake response"
                );
                None
            }
            Err(error) => {
                manager.log_peer_rejection(peer.node_id, &error);
                None
            }
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the peers from the membership (or the configuration if there is none), plus those learned from others.
pub(crate) fn peers(manager: &PeerTracker) -> io::Result<Vec<PeerTarget>> {
    let mut peers = known_peers(manager)?;
    let learned = manager.nodes.addresses.lock().clone();
    for (node_id, address) in learned {
        if !peers.iter().any(|peer| peer.node_id == node_id && peer.address == address) {
            peers.push(PeerTarget { node_id, member: None, address });
        }
    }
    Ok(peers)
}

fn known_peers(manager: &PeerTracker) -> io::Result<Vec<PeerTarget>> {
    let own = &manager.local.config.member;
    let membership = manager.local.membership()?;
    let known: Vec<PeerTarget> = membership
        .membership()
        .nodes()
        .filter(|(id, node)| **id != own.member && node.node_id != own.node_id)
        // Address the node, not the member id: the node may have rejoined under a new one.
        .map(|(id, node)| PeerTarget { member: None, ..target_of(*id, node) })
        .collect();
    if !known.is_empty() {
        return Ok(known);
    }
    let configured = manager.local.config.initial_members.iter().filter(|m| m.id != own.node_id);
    Ok(configured
        .map(|m| PeerTarget { node_id: m.id, member: None, address: m.peer.clone() })
        .collect())
}

/// Returns the peers whose configured address differs from that in the membership. Contacting them reveals a data
/// directory moved here from another cluster, whose own members are unreachable. No node is counted twice.
pub(super) fn configured_elsewhere(manager: &PeerTracker, peers: &[PeerTarget]) -> Vec<PeerTarget> {
    let is_known =
        |id, address: &str| peers.iter().any(|p| p.node_id == id && p.address == address);
    let is_peer = |id| peers.iter().any(|p| p.node_id == id);
    let configured = manager.local.config.initial_members.iter();
    configured
        .filter(|m| is_peer(m.id) && !is_known(m.id, &m.peer))
        .map(|m| PeerTarget { node_id: m.id, member: None, address: m.peer.clone() })
        .collect()
}

impl PeerTracker {
    /// Validates and records a peer's response to an introduction. `node_id` comes from the peer's certificate.
    fn meet(&self, node_id: u32, answer: HelloResponse) -> Option<(u32, HelloResponse)> {
        if answer.member.node_id != node_id {
            tracing::warn!(
                node_id,
                said = answer.member.node_id,
                "a peer reported a node ID that differs from its certificate"
            );
            return None;
        }
        // Record the peer's member id: peers do not introduce themselves again to a member that restarts during bootstrap.
        if let Err(error) = self.introduce_first(node_id, answer.member.member) {
            tracing::warn!(node_id, %error, "rejected a peer's handshake response");
            return None;
        }
        let own = self.local.cluster_id();
        if answer.cluster_id.is_some() && (own.is_none() || own == answer.cluster_id) {
            answer.members.iter().flatten().for_each(|member| self.meets(member));
        }
        Some((node_id, answer))
    }

    /// Remembers the peer address of a node of this cluster, learned from an introduction or its response.
    pub(crate) fn meets(&self, member: &Member) {
        if member.node_id != self.local.config.member.node_id && !member.peer.is_empty() {
            let mut met = self.nodes.addresses.lock();
            if met.len() < MAX_LEARNED_PEERS || met.contains_key(&member.node_id) {
                met.insert(member.node_id, member.peer.clone());
            }
        }
    }

    /// Logs why a peer rejected the introduction, once per reason rather than on every attempt. Unreachable peers are
    /// logged by the transport.
    fn log_peer_rejection(&self, node: u32, error: &TransportError) {
        let TransportError::Lost(why) = error else { return };
        let mut told = self.nodes.rejections.lock();
        if told.insert(node, why.clone()).as_ref() != Some(why) {
            tracing::warn!(node, why, "a peer rejected this node");
        }
    }
}
