//! A Raft member: the openraft instance, its storage, its peers, and the handle that the API layer uses.

#[cfg(debug_assertions)]
mod byzantine_leader;
pub(crate) mod open;
mod replica;
pub(crate) mod start;

use crate::adapter::types::{Metrics, ServerMetrics, io_error};
use crate::apply::{ApplierHandle, ApplyBacklog, Raft, StateDigestHistory, StateMachineAdapter};
use crate::config::{MAX_ENTRIES_IN_FLIGHT, RaftConfig, RaftDependencies};
use crate::membership::join::RollbackDisputes;
use crate::membership::reconciler::JoinApplicants;
use crate::read::barrier::BarrierQueues;
use crate::replication::commit_notification::CommitNotifier;
use crate::replication::last_vote::LastVote;
use crate::replication::leader_state::LeaderStateCache;
use crate::replication::rollback_detection::RollbackDetector;
use crate::time::ClusterTime;
use crate::transport::PeerTransport;
use crate::transport::messages::{PROTOCOL, PeerHeader};
use crate::validate::peer_misbehaviour::LastPeerMisbehaviour;
use crate::validate::snapshot::SnapshotConfirmation;
use crate::write::batching::ProposalBatcher;
use arc_swap::ArcSwapOption;
use conclave_core::ids::MemberId;
use conclave_core::ports::replica::{Barrier, Member, Unavailable};
use conclave_storage::{LogFile, StateFile};
use openraft::async_runtime::watch::WatchReceiver;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use uuid::Uuid;

/// Handle to a Raft member. Cheap to clone; all clones refer to the same member.
#[derive(Clone)]
pub struct RaftNode {
    pub(crate) inner: Arc<RaftNodeState>,
}

pub(crate) struct RaftNodeState {
    pub(crate) config: RaftConfig,
    pub(crate) seams: RaftDependencies,
    pub(crate) log: LogFile,
    pub(crate) state: StateFile,
    pub(crate) machine: StateMachineAdapter,
    pub(crate) applier: ApplierHandle,
    pub(crate) applied: watch::Receiver<Option<u64>>,
    pub(crate) digests: Arc<StateDigestHistory>,
    pub(crate) witness: Arc<RollbackDetector>,
    pub(crate) disputes: RollbackDisputes,
    pub(crate) promise: LastVote,
    pub(crate) claim: LeaderStateCache,
    pub(crate) commit_news: CommitNotifier,
    /// The voters that confirmed this member's leadership in the last read barrier round.
    pub(crate) confirmers: parking_lot::Mutex<std::collections::BTreeSet<u64>>,
    pub(crate) incarnation: u64,
    pub(crate) cluster_id: ArcSwapOption<Uuid>,
    pub(crate) transport: OnceLock<Arc<dyn PeerTransport>>,
    /// The openraft instance, set once the startup handshake has succeeded.
    pub(crate) raft: OnceLock<Raft>,
    /// The member id with which each node last introduced itself, by node id. Used only until there is a membership.
    pub(crate) introduced: parking_lot::Mutex<std::collections::BTreeMap<u32, u64>>,
    pub(crate) applicants: JoinApplicants,
    /// Peer addresses learned from introductions and their responses, by node id.
    pub(crate) met: parking_lot::Mutex<std::collections::BTreeMap<u32, String>>,
    /// The last logged reason why each node rejected this member's introduction, by node id.
    pub(crate) refusals: parking_lot::Mutex<std::collections::BTreeMap<u32, String>>,
    /// The node from which a snapshot was requested to rebuild a lost state. Locked during the installation.
    pub(crate) asked_for_state: tokio::sync::Mutex<Option<u32>>,
    /// Held while this member sends a snapshot to a peer that has lost its state.
    pub(crate) sends_state: Arc<tokio::sync::Mutex<()>>,
    /// Held while reading control-plane audit records for a peer, so that only one such read runs at a time.
    pub(crate) reads_changes: tokio::sync::Mutex<()>,
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) barrier_rounds: AtomicU64,
    /// Number of read barrier rounds that obtained a read index from a leader.
    pub(crate) rounds_answered: AtomicU64,
    pub(crate) seeds: AtomicU64,
    pub(crate) time: ClusterTime,
    /// Whether another voter is fit to lead while this one is not (sealed, skewed clock or unhealthy disk).
    pub(crate) is_worse: AtomicBool,
    pub(crate) readers: BarrierQueues,
    pub(crate) groups: ProposalBatcher,
    /// Whether the disk is full. If so, this member accepts no proposals.
    pub(crate) disk_full: AtomicBool,
    /// Number of open inbound append streams.
    pub(crate) append_streams: AtomicU64,
    /// The commit index in the most recent append request from a leader.
    pub(crate) heard_commit: Arc<AtomicU64>,
    /// Number of snapshots currently being received to rebuild a lost state.
    pub(crate) states_arriving: AtomicU64,
    /// Incarnation number of the leader that opened the most recent inbound append stream.
    pub(crate) leader_start: AtomicU64,
    pub(crate) suspicion: LastPeerMisbehaviour,
    pub(crate) unconfirmed: SnapshotConfirmation,
    /// Whether a log write has been hanging for at least an election timeout.
    pub(crate) disk_hangs: AtomicBool,
    pub(crate) stopping: AtomicBool,
    pub(crate) stopped: Notify,
}

impl RaftNode {
    /// Builds the header that identifies this member in a request to member `to`.
    pub fn header(&self, to: Option<u64>) -> PeerHeader {
        let config = &self.inner.config;
        PeerHeader {
            protocol: PROTOCOL,
            cluster_name: config.cluster_name.clone(),
            cluster_id: self.inner.cluster_id.load().as_deref().copied(),
            node_id: config.member.node_id,
            member: config.member.member,
            incarnation: self.inner.incarnation,
            start: config.seed,
            to,
        }
    }

    /// Stops Raft, then syncs and closes the state and the log.
    ///
    /// # Errors
    /// Raft failed to shut down, or the state or the log could not be synced.
    pub async fn shutdown(&self) -> io::Result<()> {
        let inner = &self.inner;
        inner.stopping.store(true, Ordering::Release);
        inner.stopped.notify_waiters();
        if let Some(raft) = inner.raft.get() {
            raft.shutdown().await.map_err(io_error)?;
        }
        inner.applier.close().await?;
        inner.log.close().await.map_err(io_error)
    }

    /// Liveness probe: waits until the member's runtime and, once started, the Raft task have each run a no-op.
    /// Returning shows that neither is hung; no quorum is needed. Returns false if the member has stopped.
    pub async fn turns(&self) -> bool {
        let inner = self.inner.clone();
        let turn = async move {
            match inner.raft.get() {
                Some(raft) => raft.with_raft_state(|_| ()).await.is_ok(),
                None => true,
            }
        };
        self.inner.runtime.spawn(turn).await.unwrap_or(false)
    }

    /// Sets whether the disk is full. While it is, this member accepts no proposals and transfers leadership away.
    pub fn disk_is_full(&self, full: bool) {
        self.inner.disk_full.store(full, Ordering::Relaxed);
    }

    /// Returns the incarnation number: how often a node has started on this data directory, including this start.
    pub fn incarnation(&self) -> u64 {
        self.inner.incarnation
    }

    /// Returns the duration of the slowest durable log write since the previous call, or `None` if there were no writes.
    pub fn slowest_commit(&self) -> Option<Duration> {
        self.inner.log.slowest_commit()
    }

    /// Returns the number of read barrier (ReadIndex) rounds sent since startup.
    pub fn barrier_rounds(&self) -> u64 {
        self.inner.barrier_rounds.load(Ordering::Relaxed)
    }
}

impl RaftNodeState {
    pub(crate) fn member_id(&self) -> MemberId {
        MemberId(self.config.member.member)
    }

    /// Returns an RNG seed for the next task that calls openraft. Seeds differ between calls, but are reproducible in a
    /// simulation.
    pub(crate) fn next_seed(&self) -> u64 {
        let count = self.seeds.fetch_add(1, Ordering::Relaxed);
        self.config.seed.wrapping_add(count)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Returns when this member begins to stop.
    pub(crate) async fn stops(&self) {
        let stopped = self.stopped.notified();
        if !self.is_stopping() {
            stopped.await;
        }
    }

    /// Returns the openraft handle, or `None` before startup and during shutdown. Peers, above all the new leader,
    /// still contact a stopping member, and openraft logs an error for any call that is pending when it stops.
    pub(crate) fn consensus(&self) -> Option<&Raft> {
        self.raft.get().filter(|_| !self.is_stopping())
    }

    pub(crate) fn transport(&self) -> Option<&Arc<dyn PeerTransport>> {
        self.transport.get()
    }

    pub(crate) fn metrics(&self) -> Option<Metrics> {
        self.raft.get().map(|raft| raft.metrics().borrow_watched().clone())
    }

    /// Calls `look` on the current role, vote and membership without cloning them, as this is on the hot path.
    pub(crate) fn server<T>(&self, look: impl FnOnce(&ServerMetrics) -> T) -> Option<T> {
        self.raft.get().map(|raft| look(&raft.server_metrics().borrow_watched()))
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

    /// Waits until this member has applied `index`. Returns false if the member stops first.
    pub(crate) async fn wait_applied(&self, index: u64) -> bool {
        if *self.applied.borrow() >= Some(index) {
            return true;
        }
        // Cap the index: a peer can send one that is never reached, which would disable apply batching forever.
        let soon = self.log.last_index().unwrap_or(0).saturating_add(MAX_ENTRIES_IN_FLIGHT as u64);
        self.applier.is_wanted(index.min(soon));
        let mut applied = self.applied.clone();
        applied.wait_for(|reached| *reached >= Some(index)).await.is_ok()
    }

    pub(crate) fn backlog(&self) -> ApplyBacklog {
        ApplyBacklog::new(self.log.clone(), self.applied.clone(), self.heard_commit.clone())
    }

    /// Waits until a linearizable read is safe, by joining the next ReadIndex round.
    pub(crate) async fn barrier(
        self: &Arc<Self>,
        timeout: Duration,
    ) -> Result<Barrier, Unavailable> {
        if self.is_stuck() {
            return Err(Unavailable::Disk);
        }
        if !self.is_confirmed_within(timeout).await {
            return Err(Unavailable::CatchingUp);
        }
        let (begun, leader) = (Instant::now(), self.leader_id());
        let answered = self.rounds_answered.load(Ordering::Relaxed);
        match tokio::time::timeout(timeout, self.next_round()).await {
            Ok(answer) => {
                let barrier = answer?;
                // An unconfirmed snapshot may have been installed during the wait.
                match self.is_confirmed_within(timeout.saturating_sub(begun.elapsed())).await {
                    true => Ok(barrier),
                    false => Err(Unavailable::CatchingUp),
                }
            }
            Err(_) if self.is_stuck() => Err(Unavailable::Disk),
            // A leader responded in the meantime, so the timeout was caused by this member's own apply lag.
            Err(_) if self.rounds_answered.load(Ordering::Relaxed) != answered => {
                Err(Unavailable::CatchingUp)
            }
            Err(_) => {
                self.report_unresponsive_leader(leader, begun);
                Err(Unavailable::NoQuorum)
            }
        }
    }
}
