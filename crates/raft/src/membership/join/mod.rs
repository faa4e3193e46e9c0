//! Startup handshake: a member introduces itself to its peers, and starts Raft only if no peer has seen a newer
//! incarnation, vote or log from it, which would mean that its data directory was rolled back.
//!
//! The first start bootstraps the cluster. The initial member with the lowest node id waits until all others have
//! introduced themselves (member ids are random and not in the configuration), picks the cluster id and initializes
//! Raft. The others adopt that cluster id.

mod bootstrap;
mod introductions;
mod rollback_disputes;

pub(crate) use introductions::peers;
pub(crate) use rollback_disputes::RollbackDisputes;

use bootstrap::{form_cluster, initialize};
use introductions::{configured_elsewhere, introduce};

use super::reconciler::reconcile_membership;
use crate::adapter::types::{Membership, io_error};
use crate::apply::read_applied;
use crate::maintenance::disk_health::watch_disk;
use crate::maintenance::supervisor::supervise_member;
use crate::maintenance::timer_ticks::keep_ticking;
use crate::node::RaftNodeState;
use crate::replication::log_store;
use crate::transport::PeerTarget;
use crate::transport::messages::{HelloResponse, PeerIntroduction, RaftProgress};
use conclave_core::codec;
use conclave_core::mutants::Mutant;
use conclave_storage::{DataLossKind, FatalHook, LOST_NODE, LogFile, MetaKey};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

const INCARNATION: MetaKey = MetaKey::new("incarnation");

/// How often a running member checks for peers that have not received its introduction.
const REINTRODUCE_INTERVAL: Duration = Duration::from_millis(500);
/// How often a leader repeats its introduction to all peers.
const LEADER_REINTRODUCE_INTERVAL: Duration = Duration::from_secs(10);
/// Delay before resending the introduction to peers that did not respond.
const HELLO_PAUSE: Duration = Duration::from_millis(200);
/// Delay before resending the introduction after a peer has reported this member as rolled back.
const DISPUTE_PAUSE: Duration = Duration::from_secs(1);

/// Why a member cannot join or remain in the cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JoinError {
    /// After Raft had started, peers reported that this data directory is an old copy.
    #[error("OLD_DATA_DIRECTORY: the node starts again, and waits")]
    Disputed,
    /// The peers belong to another cluster.
    #[error(
        "OTHER_CLUSTER: the data directory belongs to cluster {own}, but the peers (node {peer}) \
         belong to cluster {theirs}. Check node.data_dir and cluster.initial_members"
    )]
    OtherCluster {
        /// The cluster id stored in the data directory.
        own: Uuid,
        /// The cluster id that the peers report.
        theirs: Uuid,
        /// Node id of one peer that belongs to the other cluster.
        peer: u32,
    },
    /// The data directory belongs to a cluster but its Raft log is new, so the original log was lost.
    #[error(
        "LOST_LOG: the data directory belongs to a cluster, but its log is gone: this member would \
         forget what it has voted and acknowledged"
    )]
    LostLog,
    /// The state lacks entries that the log no longer has.
    #[error("STATE_DAMAGED: the log begins after the end of the state")]
    OldState,
    /// Two nodes presented the same member id.
    #[error(
        "SAME_MEMBER: two nodes came with the same member id: a data directory was copied. Empty the \
         data directory of one of them and start both again"
    )]
    SameMember,
    /// Storage or consensus failed.
    #[error("the member cannot take part: {0}")]
    Io(#[from] io::Error),
}

impl JoinError {
    /// Stops the node with this error through the fatal hook.
    pub(crate) fn raise(&self, fatal: &FatalHook) {
        match self {
            JoinError::Disputed => fatal.raise_lost(DataLossKind::Trust, &self.to_string()),
            JoinError::LostLog => fatal.raise_lost(DataLossKind::Word, &self.to_string()),
            JoinError::OldState => fatal.raise_lost(DataLossKind::State, &self.to_string()),
            _ => fatal.raise(&self.to_string()),
        }
    }
}

/// Durably increments the incarnation number (the count of starts) in the log metadata, and returns it.
pub(crate) async fn increment_incarnation(log: &LogFile) -> io::Result<u64> {
    let before: u64 = match log.meta(INCARNATION) {
        Some(bytes) => codec::decode(&bytes).map_err(io_error)?,
        None => 0,
    };
    let now = before + 1;
    log.write_meta(vec![(INCARNATION, Some(codec::encode(&now)))]).await.map_err(io_error)?;
    Ok(now)
}

/// Runs the startup handshake with the peers, then starts Raft and its background tasks.
pub(crate) async fn join(inner: &Arc<RaftNodeState>) -> Result<(), JoinError> {
    let transport = inner.transport().cloned().ok_or_else(|| io_error("no transport"))?;
    let (agreed, first) = if inner.has_state()? {
        (ask_majority(inner).await?, None)
    } else {
        (BTreeSet::new(), form_cluster(inner).await?)
    };
    if inner.is_stopping() {
        return Ok(());
    }
    let (later, fatal) = (inner.clone(), inner.seams.fatal.clone());
    tokio::spawn(async move {
        if let Err(error) = keep_introducing(later, agreed).await {
            error.raise(&fatal);
        }
    });
    if inner.lacks_state()? {
        if !inner.config.lost_state {
            return Err(JoinError::OldState);
        }
        inner.rebuild_state().await?;
    }
    inner.drop_overtaken_entries().await?;
    let raft = inner.start_openraft(transport).await?;
    tokio::spawn(supervise_member(inner.clone(), raft.clone()));
    tokio::spawn(watch_disk(inner.clone(), raft.clone()));
    tokio::spawn(keep_ticking(inner.clone()));
    tokio::spawn(reconcile_membership(inner.clone(), raft.clone()));
    if let Some(members) = first {
        initialize(&raft, members).await?;
    }
    tracing::info!(incarnation = inner.incarnation, "the member takes part");
    Ok(())
}

impl RaftNodeState {
    /// Returns whether this member has participated in Raft before: it has stored a vote or a log entry.
    pub(crate) fn has_state(&self) -> io::Result<bool> {
        let vote = log_store::stored_vote(&self.log)?;
        Ok(vote.is_some() || log_store::last_log_id(&self.log)?.is_some())
    }

    /// Builds the introduction that this member sends to peers: its identity, vote and last log id.
    pub(crate) fn introduction(&self) -> io::Result<PeerIntroduction> {
        let vote = log_store::stored_vote(&self.log)?;
        // After a snapshot the state can be durable before the log has moved there.
        let applied = read_applied(&self.state.read())?.last;
        let last = log_store::last_log_id(&self.log)?.max(applied);
        let (member, secret) = (self.config.member.clone(), self.config.join_secret.clone());
        let anew = self.disputes.anew();
        Ok(PeerIntroduction { member, knowledge: RaftProgress::new(vote, last), secret, anew })
    }

    /// Returns the membership from the running Raft instance or, before that has started, from the state file.
    pub(crate) fn membership(&self) -> io::Result<Arc<Membership>> {
        match self.server(|server| server.membership_config.clone()) {
            Some(membership) => Ok(membership),
            None => Ok(Arc::new(read_applied(&self.state.read())?.membership)),
        }
    }
}

/// Returns the node ids of all voters, including this member if it is one. Uses the configured initial members if there
/// is no membership yet.
fn voters(inner: &RaftNodeState) -> io::Result<BTreeSet<u32>> {
    let stored = inner.membership()?;
    let membership = stored.membership();
    let voting: BTreeSet<u64> = membership.voter_ids().collect();
    let counts = |id| voting.contains(id) || Mutant::LearnerCountsAsVoter.active();
    let known: BTreeSet<u32> =
        membership.nodes().filter(|(id, _)| counts(id)).map(|(_, node)| node.node_id).collect();
    if !known.is_empty() {
        return Ok(known);
    }
    Ok(inner.config.initial_members.iter().map(|m| m.id).collect())
}

/// On restart, waits for a majority of voters (counting this member, if it votes) to respond, with no peer, not even a
/// learner, reporting it as rolled back. Returns the member ids of the peers that accepted it.
async fn ask_majority(inner: &RaftNodeState) -> Result<BTreeSet<u64>, JoinError> {
    let voters = voters(inner)?;
    let majority = voters.len() / 2 + 1;
    let is_voter = |node_id: &&u32| voters.contains(*node_id);
    let mut answered: BTreeMap<u32, HelloResponse> = BTreeMap::new();
    loop {
        let own = inner.introduction()?;
        let peers = peers(inner)?;
        let asked = [&peers[..], &configured_elsewhere(inner, &peers)].concat();
        let mut foreign: BTreeMap<u32, Uuid> = BTreeMap::new();
        let mut answers = introduce(inner, &own, &asked, &answered).await;
        answers.retain(|(node_id, answer)| match inner.other_cluster(answer) {
            Some(theirs) => foreign.insert(*node_id, theirs).is_some(),
            None => true,
        });
        if inner.is_disputed(&own, &answers).await? {
            if inner.is_stopping() {
                return Ok(BTreeSet::new());
            }
            // Discard the earlier responses: after a dispute only fresh ones count.
            answered.clear();
            tokio::time::sleep(DISPUTE_PAUSE).await;
            continue;
        }
        answered.extend(answers);
        let here = answered.keys().chain([&own.member.node_id]).filter(is_voter).count();
        if here >= majority || is_majority_now(own.member.member, &answered) {
            if let Some((peer, _)) =
                answered.iter().find(|(_, it)| it.has_members && !it.knows_caller)
            {
                tracing::warn!(
                    peer,
                    "NOT_A_MEMBER: another member has taken the place of this one. To let the node begin \
                     anew, {LOST_NODE}"
                );
            }
            let agreeing = answered.values().filter(|answer| answer.knows_caller);
            return Ok(agreeing.map(|answer| answer.member.member).collect());
        }
        foreign.retain(|node_id, _| !answered.contains_key(node_id));
        // Fail only if peers of another cluster make a majority impossible; one stray peer is not enough.
        if let (true, Some((peer, theirs)), Some(own)) = (
            voters.len() - foreign.keys().filter(is_voter).count() < majority,
            foreign.pop_first(),
            inner.cluster_id.load().as_deref().copied(),
        ) {
            return Err(JoinError::OtherCluster { own, theirs, peer });
        }
        if inner.is_stopping() {
            return Ok(BTreeSet::new());
        }
        tokio::time::sleep(HELLO_PAUSE).await;
    }
}

/// Returns whether this member and the responders form a majority of a newer voter set reported by a peer.
fn is_majority_now(own: u64, answered: &BTreeMap<u32, HelloResponse>) -> bool {
    answered.values().filter_map(HelloResponse::voters).any(|voters| {
        let here = answered.values().filter(|it| voters.contains(&it.member.member)).count();
        voters.contains(&own) && (here + 1) * 2 > voters.len()
    })
}

/// Keeps introducing this member to peers that were unreachable at startup or joined later, and stops it whenever one
/// reports it as rolled back. Introductions are repeated while no leader is replicating to this member, and
/// periodically on the leader, because peers may have lost their record of it.
///
/// A peer that `agreed` since this start and objects later has either met another node with the same data or is lying.
/// All other peers would know of such a newer start and reject this one, so one such peer alone cannot stop the member.
async fn keep_introducing(
    inner: Arc<RaftNodeState>,
    mut agreed: BTreeSet<u64>,
) -> Result<(), JoinError> {
    let mut heard: BTreeMap<u32, u64> = BTreeMap::new();
    let mut all_since = Instant::now();
    while !inner.is_stopping() {
        tokio::time::sleep(REINTRODUCE_INTERVAL).await;
        let leads = inner.leader().is_some_and(|(leader, _)| leader == inner.member_id().0);
        let is_led = inner.append_streams.load(Ordering::Relaxed) > 0;
        if !is_led && (!leads || all_since.elapsed() > LEADER_REINTRODUCE_INTERVAL) {
            heard.clear();
            all_since = Instant::now();
        }
        let members = inner.members();
        let has_heard = |peer: &PeerTarget| {
            let now = members.iter().find(|member| member.node_id == peer.node_id);
            heard.get(&peer.node_id).is_some_and(|it| now.is_none_or(|now| now.member == *it))
        };
        let open: Vec<PeerTarget> =
            peers(&inner)?.into_iter().filter(|it| !has_heard(it)).collect();
        if open.is_empty() {
            continue;
        }
        let answers = introduce(&inner, &inner.introduction()?, &open, &BTreeMap::new()).await;
        // Compare against the current vote and log, which may have advanced during the request.
        let own = inner.introduction()?;
        heard.extend(answers.iter().map(|(peer, answer)| (*peer, answer.member.member)));
        // Ignore non-members: a node that lost its data has a new member id and no record of this member.
        let is_member = |(_, answer): &(u32, HelloResponse)| {
            members.iter().any(|it| it.member == answer.member.member)
        };
        let of_members = answers.into_iter().filter(is_member);
        let (turned, others): (Vec<_>, Vec<_>) = of_members.partition(|(_, answer)| {
            agreed.contains(&answer.member.member) && inner.reports_rollback(&own, answer)
        });
        for (peer, _) in &turned {
            inner.suspects(
                *peer,
                "has begun to say that the data directory of this node is an old copy",
            );
        }
        if inner.is_disputed(&own, &others).await? || inner.majority_reports(&turned, |_| true) {
            return Err(JoinError::Disputed);
        }
        let agreeing = others.iter().filter(|(_, answer)| answer.knows_caller);
        agreed.extend(agreeing.map(|(_, answer)| answer.member.member));
    }
    Ok(())
}

impl RaftNodeState {
    /// Returns the responding peer's cluster id if it differs from this member's.
    fn other_cluster(&self, answer: &HelloResponse) -> Option<Uuid> {
        let own = self.cluster_id.load().as_deref().copied()?;
        answer.cluster_id.filter(|theirs| *theirs != own)
    }

    /// Truncates log entries that the state has superseded with entries of a later term. They were never committed, and
    /// openraft would refuse to start with them.
    async fn drop_overtaken_entries(&self) -> io::Result<()> {
        let applied = read_applied(&self.state.read())?.last;
        let last = log_store::last_log_id(&self.log)?;
        if let (Some(applied), Some(last)) = (applied, last)
            && last < applied
            && last.index >= applied.index
        {
            self.log.truncate_after(applied.index.checked_sub(1)).await.map_err(io_error)?;
        }
        Ok(())
    }

    fn adopt(&self, id: Uuid) -> io::Result<()> {
        if self.cluster_id.load().is_none() {
            (self.seams.on_cluster_id)(id)?;
            self.cluster_id.store(Some(Arc::new(id)));
        }
        Ok(())
    }
}
