//! Discovers peers and exchanges introductions (`Hello` requests) with them.

use super::progress::Obstacle;
use crate::membership::PeerTracker;
use crate::membership::peer_authorization::is_plausible_address;
use crate::transport::messages::{HelloResponse, PeerIntroduction, PeerRequest, PeerResponse};
use crate::transport::{PeerTarget, TransportError};
use conclave_core::ports::replica::Member;
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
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
            Ok(PeerResponse::Hello(answer)) => manager.meet(peer, *answer),
            Ok(other) => {
                tracing::warn!(
                    peer = peer.node_id,
                    ?other,
                    "a peer sent an unexpected handshake response"
                );
                None
            }
            Err(error) => {
                manager.join_progress.note(peer.node_id, Obstacle::of_error(&error));
                manager.log_peer_rejection(peer.node_id, &error);
                None
            }
        }
    });
    // A node may be reachable at two addresses, and must count once.
    let mut seen = BTreeSet::new();
    let answers = join_all(asked).await.into_iter().flatten();
    answers
        .filter(|(_, answer)| seen.insert((answer.member.node_id, answer.member.member)))
        .collect()
}

/// Returns every address at which a peer may be found: its current one in the membership (or in the configuration if there
/// is no membership), and any other that is configured, stored or suggested. A node may therefore appear several times.
///
/// A configured address that differs finds a node that has moved. It also reveals a data directory that was brought here
/// from another cluster.
pub(crate) fn peers(manager: &PeerTracker) -> io::Result<Vec<PeerTarget>> {
    let local = &manager.local;
    let configured = local.config.initial_members.iter().map(|it| (it.id, it.peer.clone()));
    let membership = local.membership()?;
    let members = membership.membership().nodes().map(|(_, node)| local.addresses.current(node));
    let mut found: Vec<(u32, String)> = members.map(|it| (it.node_id, it.peer)).collect();
    let own = local.config.member.node_id;
    found.retain(|(node_id, _)| *node_id != own);
    // A member that has lost its state still knows who has moved.
    let mut moved = Vec::new();
    if found.is_empty() {
        found.extend(configured.clone());
        moved.extend(local.addresses.moved().into_iter().map(|it| (it.node_id, it.peer)));
    }
    let known: BTreeSet<u32> = found.iter().map(|(node_id, _)| *node_id).collect();
    found.extend(configured.chain(moved).filter(|(node_id, _)| known.contains(node_id)));
    // A removed node would be refused, and logged as unreachable, for as long as it runs.
    let removed = local.desired_members().removed;
    let suggested = manager.nodes.addresses.lock().clone().into_iter();
    found.extend(suggested.filter(|(node_id, _)| !removed.contains(node_id)));
    let mut peers: Vec<PeerTarget> = Vec::new();
    for (node_id, address) in found {
        // Address the node, not the member id: the node may have rejoined under a new one.
        let peer = PeerTarget { node_id, member: None, address };
        if node_id != own && !peers.contains(&peer) {
            peers.push(peer);
        }
    }
    Ok(peers)
}

/// Returns whether every node among `peers` has responded, at one of its addresses.
pub(super) fn have_all_answered(peers: &[PeerTarget], answered: &[(u32, HelloResponse)]) -> bool {
    peers.iter().all(|peer| answered.iter().any(|(node_id, _)| *node_id == peer.node_id))
}

impl PeerTracker {
    /// Validates and records a peer's response to an introduction. The peer's certificate names `peer.node_id`.
    fn meet(&self, peer: &PeerTarget, answer: HelloResponse) -> Option<(u32, HelloResponse)> {
        let node_id = peer.node_id;
        if answer.member.node_id != node_id {
            tracing::warn!(
                node_id,
                said = answer.member.node_id,
                "a peer reported a node ID that differs from its certificate"
            );
            return None;
        }
        let history = answer.history.as_ref();
        self.status.note_cluster_of(node_id, &peer.address, answer.cluster_id, history);
        if self.local.raft.get().is_none() && !self.local.config.may_join(answer.cluster_id) {
            let obstacle =
                answer.cluster_id.map_or(Obstacle::NoCluster, |_| Obstacle::OtherCluster);
            self.join_progress.note(node_id, obstacle);
            return None;
        }

        // Record the peer's member id: peers do not introduce themselves again to a member that restarts during bootstrap.
        let has_members = self.local.membership().ok()?.membership().nodes().next().is_some();
        if !has_members && let Err(error) = self.introduce_first(node_id, answer.member.member) {
            tracing::warn!(node_id, %error, "rejected a peer's handshake response");
            return None;
        }
        let own = self.local.cluster_id();
        if answer.cluster_id.is_some() && (own.is_none() || own == answer.cluster_id) {
            for member in answer.members.iter().flatten() {
                self.suggest_address(member.node_id, &member.peer);
            }
        }
        Some((node_id, answer))
    }

    /// Remembers an address at which a node may be found. One that is known already does not displace a newer suggestion.
    pub(crate) fn suggest_address(&self, node_id: u32, peer: &str) {
        let is_same = |it: &Member| it.node_id == node_id && it.peer == peer;
        let is_own = node_id == self.local.config.member.node_id;
        if is_own || peer.is_empty() || !is_plausible_address(peer) {
            return;
        }
        let is_known = self.local.members().iter().any(is_same);
        let mut suggested = self.nodes.addresses.lock();
        let has_place = match suggested.contains_key(&node_id) {
            true => !is_known,
            false => suggested.len() < MAX_LEARNED_PEERS,
        };
        if has_place {
            suggested.insert(node_id, peer.to_owned());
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
