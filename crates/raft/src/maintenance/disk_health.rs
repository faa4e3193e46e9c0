//! Handles a hung or full disk: the member keeps doing what needs no disk and leaves the rest to its peers.
//!
//! No acknowledged write depends on this member's disk alone, so a leader with a hung disk still commits through its
//! followers. But it has one voter fewer, and the first operation that needs its disk (such as a vote) blocks its Raft
//! task. It therefore transfers leadership; if that fails, it stops sending heartbeats to force an election. If the
//! disk keeps hanging, the process exits, since a restart may help. A full disk never stops the process: writes wait
//! for space.

use crate::RaftNode;
use crate::apply::Raft;
use crate::node::RaftNodeState;
use conclave_core::health::alarms::AlarmKind;
use futures::future::join_all;
use openraft::ServerState;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// Number of disk checks per election timeout.
const CHECKS_PER_ELECTION_TIMEOUT: u32 = 10;
/// The process exits if a disk write has been hanging for this long.
const MAX_DISK_HANG: Duration = Duration::from_secs(30);
/// How long a peer has to report that its disk is healthy.
const PEER_REPORT_TIMEOUT: Duration = Duration::from_millis(200);

impl RaftNodeState {
    /// Returns whether this member cannot serve requests: its disk hangs, and it is the leader or knows no leader.
    pub(crate) fn is_stuck(&self) -> bool {
        let leads = || self.leader().is_none_or(|(leader, _)| leader == self.member_id().0);
        self.disk_hangs.load(Ordering::Relaxed) && leads()
    }

    /// Returns whether this member may accept proposals: its disk is neither hung nor full.
    pub(crate) fn accepts_proposals(&self) -> bool {
        !self.disk_hangs.load(Ordering::Relaxed) && !self.disk_full.load(Ordering::Relaxed)
    }

    /// Returns whether a majority of voters, not counting this member, have healthy disks. If not, exiting would not
    /// help the cluster, and the node would have to be unsealed again.
    async fn peers_have_healthy_quorum(&self) -> bool {
        let (unfit, members) = (self.unfit().await, self.members());
        let voters = members.iter().filter(|member| member.voter);
        let fit = voters.clone().filter(|member| !unfit.contains(&member.member)).count();
        fit * 2 > voters.count()
    }

    /// Returns the members that are unresponsive or have a hung or full disk. Always includes this member.
    async fn unfit(&self) -> BTreeSet<u64> {
        let others =
            self.members().into_iter().filter(|member| member.member != self.member_id().0);
        let asked = others.map(async |member| {
            let asked = self.report_of(&member, None, Duration::ZERO);
            let report = tokio::time::timeout(PEER_REPORT_TIMEOUT, asked).await.ok()?.ok()?;
            let is_bad = |kind| matches!(kind, AlarmKind::DiskHangs | AlarmKind::DiskFull);
            (!report.alarms.iter().any(|alarm| is_bad(alarm.kind))).then_some(member.member)
        });
        let fit: BTreeSet<u64> = join_all(asked).await.into_iter().flatten().collect();
        self.members().iter().map(|member| member.member).filter(|id| !fit.contains(id)).collect()
    }
}

/// Watches the writes to the log until the member stops.
pub(crate) async fn watch_disk(inner: Arc<RaftNodeState>, raft: Raft) {
    let patience = inner.config.election;
    let (mut tried, mut looks): (Option<Instant>, u32) = (None, 0);
    while !inner.is_stopping() {
        tokio::time::sleep(patience / CHECKS_PER_ELECTION_TIMEOUT).await;
        let busy = inner.log.current_commit_duration().unwrap_or_default();
        let hangs = busy >= patience;
        if inner.disk_hangs.swap(hangs, Ordering::Relaxed) != hangs {
            changed(&inner, hangs);
        }
        let leads = inner.server(|now| now.state) == Some(ServerState::Leader);
        if leads
            && !inner.accepts_proposals()
            && tried.is_none_or(|tried| tried.elapsed() >= patience)
        {
            tried = Some(Instant::now());
            let node = RaftNode { inner: inner.clone() };
            tokio::spawn(async move {
                node.release_buffered(&node.inner.unfit().await, patience).await
            });
        }
        // Stop heartbeats so that the leader lease expires and the followers elect a new leader. Proposals are already
        // refused, since their appends would act as heartbeats.
        raft.runtime_config().heartbeat(busy < 2 * patience);
        // Count checks rather than elapsed time, so that time spent suspended does not count as a hang.
        looks = if hangs { looks + 1 } else { 0 };
        let is_given_up = patience / CHECKS_PER_ELECTION_TIMEOUT * looks >= MAX_DISK_HANG;
        if is_given_up
            && !inner.disk_full.load(Ordering::Relaxed)
            && inner.peers_have_healthy_quorum().await
        {
            inner.seams.fatal.raise(
                "DISK_HANGS: the disk has not finished a write for 30 seconds. The node ends; nothing \
                 acknowledged is lost. Check the disk of the data directory, then start the node again",
            );
        }
    }
}

fn changed(inner: &RaftNodeState, hangs: bool) {
    if !hangs {
        tracing::info!("the disk writes again");
        return inner.seams.alarms.clear(AlarmKind::DiskHangs);
    }
    tracing::error!("the disk does not finish a write: the node does not lead until it does");
    let (text, next) = ("the disk does not finish a write", "check the disk of the data directory");
    inner.seams.alarms.raise(AlarmKind::DiskHangs, text, next, inner.seams.clock.wall_ms());
}
