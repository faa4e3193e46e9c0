//! Leadership transfer: a leader that is stopping, or whose disk is hung or full, picks a successor so that the cluster
//! does not have to wait for an election timeout.

use crate::adapter::types::Metrics;
use crate::node::RaftNode;
use std::collections::BTreeSet;
use std::time::Duration;

/// The transfer request is resent if the successor has not become leader within this time.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(500);

impl RaftNode {
    /// Transfers leadership and waits up to `timeout` for another member to take over. Returns the new leader's node
    /// id, or `None` if this member was not the leader, there is no eligible successor, or the wait timed out.
    ///
    /// Meant for a member that is stopping. Once the transfer starts, this member accepts no proposals, and forwards
    /// its own clients' to the successor. If the successor does not take over, the cost is one election timeout.
    pub async fn transfer_leadership_away(&self, timeout: Duration) -> Option<u32> {
        self.release_buffered(&BTreeSet::new(), timeout).await
    }

    /// Like [`RaftNode::transfer_leadership_away`], but never picks a member in `unfit` as the successor.
    pub(crate) async fn release_buffered(
        &self,
        unfit: &BTreeSet<u64>,
        timeout: Duration,
    ) -> Option<u32> {
        let inner = &self.inner;
        let raft = inner.raft.get()?;
        let own = inner.member_id().0;
        let successor = successor(&inner.metrics()?, own, unfit)?;
        let handed_on = async {
            // Retry, because the transfer request may be lost.
            while raft.trigger().transfer_leader(successor).await.is_ok() {
                let other = inner.leader_other_than(own);
                if tokio::time::timeout(TRANSFER_RETRY_INTERVAL, other).await.is_ok() {
                    return Some(());
                }
            }
            None
        };
        tokio::time::timeout(timeout, handed_on).await.ok()??;
        inner.leader().map(|(_, member)| member.node_id)
    }
}

/// Picks the voter with the most up-to-date log. Ties go to the one heard from most recently, because on an idle
/// cluster a voter that is down may still have the whole log. Returns `None` if this member is not the leader.
fn successor(metrics: &Metrics, own: u64, unfit: &BTreeSet<u64>) -> Option<u64> {
    let (replicated, heard) = (metrics.replication.as_ref()?, metrics.heartbeat.as_ref()?);
    let voters = metrics.membership_config.membership().voter_ids();
    let others = voters.filter(|voter| *voter != own && !unfit.contains(voter));
    others.max_by_key(|voter| {
        (replicated.get(voter).cloned().flatten(), heard.get(voter).copied().flatten())
    })
}
