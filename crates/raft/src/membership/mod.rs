//! Joining a cluster, reconciling its membership, and changing its leader.

pub(crate) mod fast_failover;
pub(crate) mod join;
mod joint_consensus;
pub(crate) mod leadership_transfer;
mod moved_members;
pub(crate) mod peer_authorization;
pub(crate) mod reconciler;
pub(crate) mod removal;
mod scheduling_load;

use crate::local::LocalMember;
use crate::replication::SharedReplicationState;
use crate::status::StatusReporter;
use crate::validate::PeerValidator;
use crate::write::propose::Proposer;
use conclave_core::ports::replica::Member;
use fast_failover::FailoverState;
use join::RollbackDisputes;
use join::progress::JoinProgress;
use parking_lot::Mutex;
use reconciler::JoinApplicants;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// What this member knows of its peers beyond Raft's membership: introductions, disputes and the leader's liveness.
pub(crate) struct PeerTracker {
    local: Arc<LocalMember>,
    replication: Arc<SharedReplicationState>,
    status: Arc<StatusReporter>,
    validator: Arc<PeerValidator>,
    proposer: Arc<Proposer>,
    disputes: RollbackDisputes,
    nodes: PeerHandshakeInfo,
    join_progress: JoinProgress,
    pub(crate) applicants: JoinApplicants,
    pub(crate) failover: FailoverState,
}

/// What introductions have revealed about other nodes, by node id.
#[derive(Default)]
struct PeerHandshakeInfo {
    /// The member id with which each node last introduced itself. Used only until there is a membership.
    member_ids: Mutex<BTreeMap<u32, u64>>,
    /// Unconfirmed addresses at which nodes may be found. They are only sent introductions.
    addresses: Mutex<BTreeMap<u32, String>>,
    /// By member id, for each member whose move a task is following: the announcement that it has yet to check.
    moving: Mutex<BTreeMap<u64, Option<Member>>>,
    /// The last logged reason why each node rejected this member's introduction.
    rejections: Mutex<BTreeMap<u32, String>>,
}

impl PeerTracker {
    pub(crate) fn open(
        replication: Arc<SharedReplicationState>,
        validator: Arc<PeerValidator>,
        proposer: Arc<Proposer>,
    ) -> io::Result<Self> {
        let (local, status) = (validator.local.clone(), validator.status.clone());
        let disputes = RollbackDisputes::open(local.log.clone())?;
        let (nodes, applicants, failover) = Default::default();
        Ok(Self {
            local,
            replication,
            status,
            validator,
            proposer,
            disputes,
            nodes,
            join_progress: JoinProgress::default(),
            applicants,
            failover,
        })
    }
}
