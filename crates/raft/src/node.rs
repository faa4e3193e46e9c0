//! A member: the consensus library, its storage, its peers, and what the API sees of it.

use crate::barrier::Readers;
use crate::claim::KeptClaim;
use crate::commit_news::CommitNews;
use crate::config::{RaftConfig, Seams};
use crate::confirm::Unconfirmed;
use crate::groups::Groups;
use crate::join::Disputes;
use crate::machine::Raft;
use crate::machine::{Backlog, Digests, Machine, StateSync};
use crate::members::Applicants;
use crate::network::ENTRIES_ON_THEIR_WAY;
use crate::promise::Promise;
use crate::suspicion::Suspicion;
use crate::time::ClusterTime;
use crate::transport::Transport;
use crate::types::{Metrics, ServerMetrics, io_error};
use crate::wire::{Header, PROTOCOL};
use crate::witness::Witness;
use arc_swap::ArcSwapOption;
use conclave_core::ids::MemberId;
use conclave_core::replica::{Barrier, Member, Unavailable};
use conclave_storage::{LogFile, StateFile};
use openraft::async_runtime::watch::WatchReceiver;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use uuid::Uuid;

/// A member. Cheap to clone; all clones are one member.
#[derive(Clone)]
pub struct RaftNode {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) config: RaftConfig,
    pub(crate) seams: Seams,
    pub(crate) log: LogFile,
    pub(crate) state: StateFile,
    pub(crate) machine: Machine,
    pub(crate) applier: StateSync,
    pub(crate) applied: watch::Receiver<Option<u64>>,
    pub(crate) digests: Arc<Digests>,
    pub(crate) witness: Arc<Witness>,
    pub(crate) disputes: Disputes,
    pub(crate) promise: Promise,
    pub(crate) claim: KeptClaim,
    pub(crate) commit_news: CommitNews,
    /// Who confirmed this member's leadership the last time.
    pub(crate) confirmers: parking_lot::Mutex<std::collections::BTreeSet<u64>>,
    pub(crate) incarnation: u64,
    pub(crate) cluster_id: ArcSwapOption<Uuid>,
    pub(crate) transport: OnceLock<Arc<dyn Transport>>,
    /// Set when the member takes part.
    pub(crate) raft: OnceLock<Raft>,
    /// The member with which each node has introduced itself last: counts until there is a
    /// membership.
    pub(crate) introduced: parking_lot::Mutex<std::collections::BTreeMap<u32, u64>>,
    pub(crate) applicants: Applicants,
    /// Addresses of nodes of which others have told, by node id.
    pub(crate) met: parking_lot::Mutex<std::collections::BTreeMap<u32, String>>,
    /// Why each node has not answered an introduction, as it was logged.
    pub(crate) refusals: parking_lot::Mutex<std::collections::BTreeMap<u32, String>>,
    /// The node that was asked for its state; held while that is installed.
    pub(crate) asked_for_state: tokio::sync::Mutex<Option<u32>>,
    /// Held while this member sends its state to another one.
    pub(crate) sends_state: Arc<tokio::sync::Mutex<()>>,
    /// Held by whoever reads records of changes for another member.
    pub(crate) reads_changes: tokio::sync::Mutex<()>,
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) barrier_rounds: AtomicU64,
    /// How many of them a leader has answered.
    pub(crate) rounds_answered: AtomicU64,
    pub(crate) seeds: AtomicU64,
    pub(crate) time: ClusterTime,
    /// Another voter would lead better: one that is unsealed and whose clock is right.
    pub(crate) is_worse: AtomicBool,
    pub(crate) readers: Readers,
    pub(crate) groups: Groups,
    /// There is no room on the disk: this member takes no proposals.
    pub(crate) disk_full: AtomicBool,
    /// How many streams of entries to this member are open.
    pub(crate) append_streams: AtomicU64,
    /// How far the log is committed, by the last request of a leader.
    pub(crate) heard_commit: Arc<AtomicU64>,
    /// How many states are arriving from other members.
    pub(crate) states_arriving: AtomicU64,
    /// The start count of the member that has opened the newest of them.
    pub(crate) leader_start: AtomicU64,
    pub(crate) suspicion: Suspicion,
    pub(crate) unconfirmed: Unconfirmed,
    /// The disk has not finished a write for an election timeout.
    pub(crate) disk_hangs: AtomicBool,
    pub(crate) stopping: AtomicBool,
    pub(crate) stopped: Notify,
}

impl RaftNode {
    /// What this member calls another with, at this moment.
    pub fn header(&self, to: Option<u64>) -> Header {
        let config = &self.inner.config;
        Header {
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

    /// Stops taking part and makes everything durable.
    ///
    /// # Errors
    /// Something could not be made durable.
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

    /// Waits until the member's runtime has had a turn, and consensus too once the member takes part:
    /// whoever gets an answer knows that neither hangs. A member without a quorum has its turns.
    /// False: the member has stopped.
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

    /// Tells this member whether its disk is full. While it is, the member takes no proposals and hands
    /// leadership on.
    pub fn disk_is_full(&self, full: bool) {
        self.inner.disk_full.store(full, Ordering::Relaxed);
    }

    /// How often the data directory was started, this time included.
    pub fn incarnation(&self) -> u64 {
        self.inner.incarnation
    }

    /// How long the disk took at most to make something in the log durable, since this was asked the last
    /// time; `None`: there was nothing.
    pub fn slowest_commit(&self) -> Option<Duration> {
        self.inner.log.slowest_commit()
    }

    /// How many barrier rounds were sent since the start.
    pub fn barrier_rounds(&self) -> u64 {
        self.inner.barrier_rounds.load(Ordering::Relaxed)
    }
}

impl Inner {
    pub(crate) fn member_id(&self) -> MemberId {
        MemberId(self.config.member.member)
    }

    /// A seed for the next task in which the library works: another one each time, and the same ones
    /// in each run of a simulation.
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

    /// Consensus, while this member takes part. One that stops is still spoken to, by its successor first
    /// of all. Nothing may wait for consensus when it ends: the library logs that as an error.
    pub(crate) fn consensus(&self) -> Option<&Raft> {
        self.raft.get().filter(|_| !self.is_stopping())
    }

    pub(crate) fn transport(&self) -> Option<&Arc<dyn Transport>> {
        self.transport.get()
    }

    pub(crate) fn metrics(&self) -> Option<Metrics> {
        self.raft.get().map(|raft| raft.metrics().borrow_watched().clone())
    }

    /// What this member is at present, without a copy: asked in each message and each barrier round.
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

    /// Its id alone, which costs nothing.
    pub(crate) fn leader_id(&self) -> Option<u64> {
        self.server(|server| server.current_leader)?
    }

    /// Waits until this member has applied `index`; false when it stops before.
    pub(crate) async fn wait_applied(&self, index: u64) -> bool {
        if *self.applied.borrow() >= Some(index) {
            return true;
        }
        // Another member can name any index. One that never comes must not hurry the applier for ever.
        let soon = self.log.last_index().unwrap_or(0).saturating_add(ENTRIES_ON_THEIR_WAY as u64);
        self.applier.is_wanted(index.min(soon));
        let mut applied = self.applied.clone();
        applied.wait_for(|reached| *reached >= Some(index)).await.is_ok()
    }

    pub(crate) fn backlog(&self) -> Backlog {
        Backlog::new(self.log.clone(), self.applied.clone(), self.heard_commit.clone())
    }

    /// Joins the next barrier round.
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
                // The state of another member may have come while this was waited for.
                match self.is_confirmed_within(timeout.saturating_sub(begun.elapsed())).await {
                    true => Ok(barrier),
                    false => Err(Unavailable::CatchingUp),
                }
            }
            Err(_) if self.is_stuck() => Err(Unavailable::Disk),
            // A leader has proved itself meanwhile: what was waited for is this member's own applier.
            Err(_) if self.rounds_answered.load(Ordering::Relaxed) != answered => {
                Err(Unavailable::CatchingUp)
            }
            Err(_) => {
                self.is_left_waiting(leader, begun);
                Err(Unavailable::NoQuorum)
            }
        }
    }
}
