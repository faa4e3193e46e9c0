//! Opens a data directory and starts the Raft member.

use crate::adapter::types::{SeededRuntime, io_error};
use crate::apply::{Applier, ApplierParts, Raft, StateMachineAdapter, read_applied};
use crate::audit::audit_files::{run_audit_copier, run_audit_repair};
use crate::config::{ClockRate, RaftConfig, RaftDependencies};
use crate::error::StartError;
use crate::membership::join::{self, RollbackDisputes};
use crate::membership::reconciler::JoinApplicants;
use crate::node::{RaftNode, RaftNodeState};
use crate::read::barrier::BarrierQueues;
use crate::replication::commit_notification::CommitNotifier;
use crate::replication::last_vote::LastVote;
use crate::replication::leader_state::LeaderStateCache;
use crate::replication::log_store::{LogStore, stored_vote};
use crate::replication::network::RaftClientFactory;
use crate::replication::rollback_detection::RollbackDetector;
use crate::restore::force_new_cluster::become_first_member;
use crate::status::clock_poll::run_clock_poller;
use crate::time::{ClusterTime, newest_time};
use crate::transport::PeerTransport;
use crate::validate::peer_misbehaviour::LastPeerMisbehaviour;
use crate::validate::snapshot::SnapshotConfirmation;
use crate::write::batching::ProposalBatcher;
use arc_swap::ArcSwapOption;
use conclave_core::state::State;
use conclave_storage::{LogFile, LogOptions, SnapshotStore, StateFile, ThreadPriority};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

impl RaftNode {
    /// Opens the data directory. Must be called on the runtime that will run the member. The member does not contact
    /// its peers until [`RaftNode::run`].
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn open(config: RaftConfig, seams: RaftDependencies) -> Result<RaftNode, StartError> {
        let (disk, fatal) = (seams.disk.clone(), seams.fatal.clone());
        let options = LogOptions { salt: config.seed, ..config.log };
        let log = LogFile::open(disk, &*seams.spawner, fatal, options)?;
        let state = open_state(&seams).await?;
        let machine = State(&state.read()).machine();
        if config.clock_rate == ClockRate::Real && machine.was_scaled() {
            return Err(StartError::ScaledTime { rate: machine.clock_rate });
        }
        let (needed, supported) = (machine.feature_level(), config.feature_level);
        if needed > supported {
            return Err(StartError::NewerCluster { needed, supported });
        }
        let cluster_id = become_first_member(&state, &config, &seams)?;
        let applied = read_applied(&state.read())?.last.map(|id| id.index);
        let newest_ms = newest_time(&log, applied, machine.unscaled_ms).await;
        let time = ClusterTime::open(&log, &*seams.clock, newest_ms, &machine)?;
        let snapshots = SnapshotStore::open(seams.disk.clone())?;
        let incarnation = join::increment_incarnation(&log).await?;
        let parts = ApplierParts {
            state: state.clone(),
            log: log.clone(),
            observer: seams.observer.clone(),
            spawner: seams.spawner.clone(),
            fatal: seams.fatal.clone(),
            feature_level: config.feature_level,
        };
        let (task, applier, applied, digests) = Applier::open(parts)?;
        seams.spawner.spawn("state", ThreadPriority::Normal, Box::pin(task.run()))?;
        let spawner = seams.spawner.clone();
        let machine = StateMachineAdapter::new(
            state.clone(),
            applier.clone(),
            snapshots,
            spawner,
            log.clone(),
        );
        let witness = Arc::new(RollbackDetector::open(log.clone())?);
        let disputes = RollbackDisputes::open(log.clone())?;
        let promise = LastVote::of(stored_vote(&log)?.as_ref());
        let inner = Arc::new(RaftNodeState {
            cluster_id: ArcSwapOption::from_pointee(cluster_id),
            config,
            seams,
            log,
            state,
            machine,
            applier,
            applied,
            digests,
            witness,
            disputes,
            promise,
            claim: LeaderStateCache::default(),
            commit_news: CommitNotifier::default(),
            confirmers: parking_lot::Mutex::default(),
            incarnation,
            transport: OnceLock::new(),
            raft: OnceLock::new(),
            introduced: parking_lot::Mutex::default(),
            applicants: JoinApplicants::default(),
            met: parking_lot::Mutex::default(),
            refusals: parking_lot::Mutex::default(),
            asked_for_state: tokio::sync::Mutex::default(),
            sends_state: Arc::default(),
            reads_changes: tokio::sync::Mutex::default(),
            runtime: tokio::runtime::Handle::current(),
            barrier_rounds: AtomicU64::new(0),
            rounds_answered: AtomicU64::new(0),
            seeds: AtomicU64::new(0),
            time,
            is_worse: AtomicBool::new(false),
            readers: BarrierQueues::default(),
            groups: ProposalBatcher::default(),
            disk_full: AtomicBool::new(false),
            append_streams: AtomicU64::new(0),
            heard_commit: Arc::default(),
            states_arriving: AtomicU64::new(0),
            leader_start: AtomicU64::new(0),
            suspicion: LastPeerMisbehaviour::default(),
            unconfirmed: SnapshotConfirmation::default(),
            disk_hangs: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            stopped: Notify::new(),
        });
        inner.resume_snapshot_confirmation()?;
        Ok(RaftNode { inner })
    }

    /// Starts the member in the background: it introduces itself to its peers and starts Raft once enough of them have
    /// responded. If it cannot join, the fatal hook stops the process.
    pub fn run(&self, transport: Arc<dyn PeerTransport>) {
        let inner = self.inner.clone();
        if inner.transport.set(transport).is_err() {
            return;
        }
        tokio::spawn(run_clock_poller(inner.clone()));
        tokio::spawn(run_audit_copier(inner.clone()));
        tokio::spawn(run_audit_repair(inner.clone()));
        tokio::spawn(async move {
            if let Err(error) = join::join(&inner).await
                && !inner.is_stopping()
            {
                error.raise(&inner.seams.fatal);
            }
        });
    }
}

/// Opens the state file at background priority: verifying every page takes seconds of CPU with many keys.
async fn open_state(seams: &RaftDependencies) -> Result<StateFile, StartError> {
    let RaftDependencies { disk, clock, fatal, spawner, .. } = seams.clone();
    let (tell, opened) = tokio::sync::oneshot::channel();
    let open = async move { drop(tell.send(StateFile::open(disk, clock, fatal))) };
    spawner.spawn("state-open", ThreadPriority::Background, Box::pin(open))?;
    Ok(opened.await.map_err(io_error)??)
}

impl RaftNodeState {
    /// Starts openraft on the opened log and state.
    pub(crate) async fn start_openraft(
        &self,
        transport: Arc<dyn PeerTransport>,
    ) -> io::Result<Raft> {
        let library = Arc::new(self.config.library().validate().map_err(io_error)?);
        let snapshots = self.machine.snapshots().clone();
        let (witness, log) = (self.witness.clone(), self.log.clone());
        let (claim, commit_news) = (self.claim.clone(), self.commit_news.clone());
        let audit = self.snapshot_audit();
        let network =
            RaftClientFactory { transport, witness, snapshots, log, claim, commit_news, audit };
        let (promise, claim) = (self.promise.clone(), self.claim.clone());
        let store = LogStore::new(self.log.clone(), self.applier.clone(), promise, claim);
        let machine = self.machine.clone();
        let starting = Raft::new(self.member_id().0, library, network, store, machine);
        let raft = SeededRuntime::scope(self.next_seed(), starting).await.map_err(io_error)?;
        Ok(self.raft.get_or_init(|| raft).clone())
    }
}
