//! Rebuilds a lost state file from a peer's snapshot when the log has survived. This happens before Raft starts, so the
//! member neither votes nor acknowledges entries in the meantime.

use crate::adapter::types::{Vote, io_error};
use crate::apply::{SnapshotData, read_applied};
use crate::local::LocalMember;
use crate::membership::PeerTracker;
use crate::membership::join::peers;
use crate::replication::log_store::stored_vote;
use crate::replication::network::SNAPSHOT_IDLE;
use crate::replication::snapshot_audit::SnapshotSendAuditor;
use crate::transport::messages::{PeerHeader, PeerRequest, PeerResponse, SnapshotHeaderFrame};
use crate::transport::{PeerRejection, PeerTarget, TransportError, target_of};
use crate::validate::PeerValidator;
use crate::validate::snapshot::UNKNOWN_STATE;
use conclave_core::mutants::Mutant;
use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::storage::RaftStateMachine;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for a peer to accept a request for its snapshot.
const SEND_STATE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to check whether the snapshot has arrived. After `TRANSFER_START_TIMEOUT` without a transfer in progress, the next
/// peer is tried.
const ARRIVAL_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const TRANSFER_START_TIMEOUT: Duration = Duration::from_secs(2);

/// Both sides of rebuilding a lost state: requests a snapshot from a peer, and sends one to a peer.
pub(crate) struct StateRebuilder {
    local: Arc<LocalMember>,
    validator: Arc<PeerValidator>,
    /// The node from which a snapshot was requested. Locked during the installation.
    asked_for_state: tokio::sync::Mutex<Option<u32>>,
    /// Number of snapshots currently being received.
    states_arriving: AtomicU64,
    /// Held while this member sends a snapshot to a peer that has lost its state.
    pub(crate) sends_state: Arc<tokio::sync::Mutex<()>>,
}

impl StateRebuilder {
    pub(crate) fn new(validator: Arc<PeerValidator>) -> Self {
        let (asked_for_state, states_arriving, sends_state) = Default::default();
        Self {
            local: validator.local.clone(),
            validator,
            asked_for_state,
            states_arriving,
            sends_state,
        }
    }

    /// Whether the state lacks entries that the log no longer has.
    pub(crate) fn lacks_state(&self) -> io::Result<bool> {
        let applied = read_applied(&self.local.state.read())?.index();
        let is_old = applied < self.local.log.purged_index();
        Ok(is_old && !(applied.is_some() && Mutant::StateOfAnyAge.active()))
    }

    /// Requests a snapshot from each peer in turn, until one is installed that the local log can continue from.
    pub(crate) async fn rebuild_state(&self, membership: &PeerTracker) -> io::Result<()> {
        tracing::warn!("this node's state is lost; fetching it from another node");
        while !self.local.is_stopping() {
            // Without a state there is no membership, so peers come from the configuration and introductions.
            for target in peers(membership)? {
                let node = target.node_id;
                if self.fetch_state_from(target).await? {
                    tracing::info!(node, "this node's state was rebuilt from another node");
                    return Ok(());
                }
            }
            tokio::time::sleep(ARRIVAL_CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Requests a snapshot from a peer and waits while the transfer runs. Returns whether the state was rebuilt.
    async fn fetch_state_from(&self, target: PeerTarget) -> io::Result<bool> {
        let Some(transport) = self.local.transport() else { return Ok(false) };
        let node = target.node_id;
        *self.asked_for_state.lock().await = Some(node);
        match transport.call(target, PeerRequest::SendState, SEND_STATE_TIMEOUT).await {
            Ok(PeerResponse::Confirmed(true)) => {}
            answer => {
                tracing::debug!(node, ?answer, "the member did not agree to send a snapshot");
                return Ok(false);
            }
        }
        let mut idle_since = Instant::now();
        while idle_since.elapsed() < TRANSFER_START_TIMEOUT && !self.local.is_stopping() {
            tokio::time::sleep(ARRIVAL_CHECK_INTERVAL).await;
            if !self.lacks_state()? {
                return Ok(true);
            }
            if self.states_arriving.load(Ordering::Relaxed) > 0 {
                idle_since = Instant::now();
            }
        }
        Ok(false)
    }

    /// Sends a snapshot to a member that has lost its state.
    pub(crate) async fn send_state(&self, to: &PeerHeader) -> Result<(), TransportError> {
        let lost = |error: &dyn std::fmt::Display| TransportError::NotSent(error.to_string());
        let member = self.local.members().into_iter().find(|member| member.member == to.member);
        let member = member.ok_or_else(|| lost(&"the target node is not a member"))?;
        let transport = self.local.transport().ok_or_else(|| lost(&"this member is starting"))?;
        let current = self.local.machine.clone().get_current_snapshot().await;
        let snapshot = current.map_err(|error| lost(&error))?;
        let snapshot = snapshot.ok_or_else(|| lost(&"this member has no state"))?;
        let vote = stored_vote(&self.local.log).map_err(|error| lost(&error))?;
        let head = SnapshotHeaderFrame {
            vote: vote.unwrap_or_else(|| Vote::new(0, 0)),
            meta: snapshot.meta,
        };
        let out = self.local.machine.snapshots.prepare(snapshot.snapshot).await;
        let out = out.map_err(|error| lost(&error))?;
        let target = target_of(member.member, &member);
        SnapshotSendAuditor::new(&self.local.deps).record(member.node_id, &head.meta, &out.file);
        // Ignore the result: the receiver always responds that it is starting, and logs the outcome itself.
        let _ = transport.snapshot(target, head, out.file.clone(), SNAPSHOT_IDLE).await;
        Ok(())
    }

    /// Installs a snapshot requested to rebuild a lost state. The sender gets no response that Raft could count.
    pub(crate) async fn take_state(
        &self,
        from: u32,
        head: &SnapshotHeaderFrame,
        mut chunks: BoxStream<'static, Result<Vec<u8>, PeerRejection>>,
    ) -> io::Result<()> {
        if *self.asked_for_state.lock().await != Some(from) || !self.lacks_state()? {
            return Err(io_error("this member is starting and has not requested a snapshot"));
        }
        self.states_arriving.fetch_add(1, Ordering::Relaxed);
        let taken = self.take(from, head, &mut chunks).await;
        self.states_arriving.fetch_sub(1, Ordering::Relaxed);
        taken
    }

    async fn take(
        &self,
        from: u32,
        head: &SnapshotHeaderFrame,
        chunks: &mut BoxStream<'static, Result<Vec<u8>, PeerRejection>>,
    ) -> io::Result<()> {
        let receiver = self.local.machine.snapshots.receive()?;
        while let Some(chunk) = chunks.next().await {
            receiver.write(chunk.map_err(io_error)?).await?;
        }
        let arrived = receiver.finish().await?;
        if !self.validator.is_known(&arrived, from).await {
            return Err(io_error(UNKNOWN_STATE));
        }
        let covers = arrived.meta.last_log_id.map(|id| id.index);
        let is_old = covers < self.local.log.purged_index() && !Mutant::StateOfAnyAge.active();
        // Hold the lock throughout: another peer's snapshot may have been installed and Raft started meanwhile.
        let asked = self.asked_for_state.lock().await;
        if *asked != Some(from) || !self.lacks_state()? || arrived.meta != head.meta || is_old {
            return Err(io_error("the snapshot was not requested or is unusable"));
        }
        let state = SnapshotData::New(arrived.state);
        self.validator.mark_snapshot_unconfirmed(from, covers).await?;
        self.local.machine.clone().install_snapshot(&arrived.meta, state).await
    }
}
