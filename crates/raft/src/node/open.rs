//! Opens a data directory and starts the Raft member.

use super::join::join;
use super::{NodeParts, RaftNode};
use crate::adapter::types::io_error;
use crate::apply::{Applier, ApplierDependencies, StateMachineAdapter, read_applied};
use crate::audit::control_plane_files::{ControlAuditArchiver, run_audit_copier, run_audit_repair};
use crate::config::{ClockRate, RaftConfig, RaftDependencies};
use crate::erasure::MemberFileEraser;
use crate::error::{MemberOpenError, check_feature_level};
use crate::local::LocalMember;
use crate::local::address_book::AddressBook;
use crate::maintenance::MaintenanceContext;
use crate::maintenance::clock_poller::run_clock_poller;
use crate::membership::PeerTracker;
use crate::membership::join::increment_incarnation;
use crate::peer_handler::PeerRequestHandler;
use crate::proposal_forwarding::ProposalForwarder;
use crate::read::ReadBarrier;
use crate::replication::SharedReplicationState;
use crate::restore::force_new_cluster::become_first_member;
use crate::restore::rebuild_state::StateRebuilder;
use crate::status::StatusReporter;
use crate::time::clock::ClusterClock;
use crate::time::{ClusterTimeEstimator, newest_time};
use crate::transport::PeerTransport;
use crate::validate::PeerValidator;
use crate::write::propose::Proposer;
use arc_swap::ArcSwapOption;
use conclave_core::state::State;
use conclave_storage::{LogFile, LogOptions, SnapshotTempDir, StateFile, ThreadPriority};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

impl RaftNode {
    /// Opens the data directory. Must be called on the runtime that will run the member. The member does not contact
    /// its peers until [`RaftNode::run`].
    pub async fn open(config: RaftConfig, deps: RaftDependencies) -> Result<Self, MemberOpenError> {
        let (disk, fatal) = (deps.disk.clone(), deps.fatal.clone());
        let options = LogOptions { salt: config.seed, ..config.log };
        let log = LogFile::open(disk, &*deps.spawner, fatal, options)?;
        let state = open_state(&deps, config.state_cache_bytes).await?;
        let machine = State(&state.read()).machine();
        if config.clock_rate == ClockRate::Real && machine.was_scaled() {
            return Err(MemberOpenError::ScaledTime { rate: machine.clock_rate });
        }
        check_feature_level(machine.feature_level(), config.feature_level)?;
        let cluster_id = become_first_member(&state, &config, &deps)?;
        let applied = read_applied(&state.read())?.last.map(|id| id.index);
        let newest_ms = newest_time(&log, applied, machine.unscaled_ms).await;
        let time = ClusterTimeEstimator::open(&log, &*deps.clock, newest_ms, &machine)?;
        let snapshots = SnapshotTempDir::open(deps.disk.clone())?;
        let incarnation = increment_incarnation(&log).await?;
        let parts = ApplierDependencies {
            state: state.clone(),
            log: log.clone(),
            observer: deps.observer.clone(),
            spawner: deps.spawner.clone(),
            fatal: deps.fatal.clone(),
            feature_level: config.feature_level,
        };
        let (task, applier) = Applier::open(parts)?;
        deps.spawner.spawn("state", ThreadPriority::Normal, Box::pin(task.run()))?;
        let (handle, spawner) = (applier.clone(), deps.spawner.clone());
        let machine =
            StateMachineAdapter::new(state.clone(), handle, snapshots, spawner, log.clone());
        let local = Arc::new(LocalMember {
            cluster_id: ArcSwapOption::from_pointee(cluster_id),
            addresses: Arc::new(AddressBook::open(log.clone())?),
            config,
            deps,
            log,
            state,
            machine,
            applier,
            incarnation,
            transport: OnceLock::new(),
            raft: OnceLock::new(),
            runtime: tokio::runtime::Handle::current(),
            opened_at: tokio::time::Instant::now(),
            seeds: AtomicU64::new(0),
            heard_commit: Arc::default(),
            disk_full: AtomicBool::new(false),
            disk_hangs: AtomicBool::new(false),
            vote_hangs: AtomicBool::new(false),
            stuck: Notify::new(),
            stopping: AtomicBool::new(false),
            stopped: Notify::new(),
        });
        Ok(Self { inner: Arc::new(assemble(local, time)?) })
    }

    /// Starts the member in the background: it introduces itself to its peers and starts Raft once enough of them have
    /// responded. If it cannot join, the fatal hook stops the process.
    pub fn run(&self, transport: Arc<dyn PeerTransport>) {
        let inner = self.inner.clone();
        let transport = inner.local.addresses.clone().redirect(transport);
        if inner.local.transport.set(transport).is_err() {
            return;
        }
        inner.spawn_job("clock-poller", run_clock_poller(inner.tasks.clone()));
        inner.spawn_job("audit-copier", run_audit_copier(inner.audit.clone()));
        inner.spawn_job("audit-repair", run_audit_repair(inner.audit.clone()));
        tokio::spawn(async move {
            if let Err(error) = join(&inner).await
                && !inner.local.is_stopping()
            {
                error.raise(&inner.local.deps.fatal);
            }
        });
    }
}

/// Opens the state file at background priority: verifying every page takes seconds of CPU with many keys.
async fn open_state(
    deps: &RaftDependencies,
    cache_bytes: usize,
) -> Result<StateFile, MemberOpenError> {
    let RaftDependencies { disk, clock, fatal, spawner, .. } = deps.clone();
    let (tell, opened) = tokio::sync::oneshot::channel();
    let open =
        async move { drop(tell.send(StateFile::open_with_cache(disk, clock, fatal, cache_bytes))) };
    spawner.spawn("state-open", ThreadPriority::Background, Box::pin(open))?;
    Ok(opened.await.map_err(io_error)??)
}

/// Builds the parts of a member from the bottom up, so that each gets handles only to those below it.
fn assemble(local: Arc<LocalMember>, estimate: ClusterTimeEstimator) -> io::Result<NodeParts> {
    let replication = Arc::new(SharedReplicationState::open(&local.log)?);
    let clock = Arc::new(ClusterClock { local: local.clone(), estimate });
    let status = Arc::new(StatusReporter::new(local.clone(), clock.clone()));
    let validator = Arc::new(PeerValidator::new(status.clone()));
    let proposer = Arc::new(Proposer::new(clock.clone()));
    let reads =
        Arc::new(ReadBarrier::new(replication.clone(), validator.clone(), proposer.clone()));
    let membership =
        Arc::new(PeerTracker::open(replication.clone(), validator.clone(), proposer.clone())?);
    let rebuilder = Arc::new(StateRebuilder::new(validator.clone()));
    let audit =
        Arc::new(ControlAuditArchiver { local: local.clone(), reads_changes: Default::default() });
    validator.resume_snapshot_confirmation()?;
    let forwarder = ProposalForwarder {
        local: local.clone(),
        validator: validator.clone(),
        proposer: proposer.clone(),
        reads: reads.clone(),
    };
    let tasks = Arc::new(MaintenanceContext {
        local: local.clone(),
        clock,
        status: status.clone(),
        replication: replication.clone(),
        validator: validator.clone(),
        proposer: proposer.clone(),
        membership: membership.clone(),
    });
    let handler = PeerRequestHandler {
        local: local.clone(),
        status: status.clone(),
        replication: replication.clone(),
        validator,
        proposer,
        reads: reads.clone(),
        membership: membership.clone(),
        rebuilder: rebuilder.clone(),
        audit: audit.clone(),
    };
    Ok(NodeParts {
        eraser: MemberFileEraser(local.clone()),
        local,
        status,
        replication,
        reads,
        forwarder,
        membership,
        rebuilder,
        audit,
        tasks,
        handler,
    })
}
