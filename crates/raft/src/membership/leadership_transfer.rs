//! Leadership transfer: a leader that is stopping, or whose disk is hung or full, picks a successor so that the cluster
//! does not have to wait for an election timeout.

use crate::adapter::types::Metrics;
use crate::local::LocalMember;
use std::collections::BTreeSet;
use std::time::Duration;

/// The transfer request is resent if the successor has not become leader within this time.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Transfers leadership to a voter that is not in `unfit`. Returns the new leader's node id if one takes over in time.
pub(crate) async fn transfer_leadership(
    local: &LocalMember,
    unfit: &BTreeSet<u64>,
    timeout: Duration,
) -> Option<u32> {
    let raft = local.raft.get()?;
    let own = local.id();
    let successor = successor(&local.metrics()?, own, unfit)?;
    let transferred = async {
        // Retry, because the transfer request may be lost.
        while raft.trigger().transfer_leader(successor).await.is_ok() {
            let other = local.leader_other_than(own);
            if tokio::time::timeout(TRANSFER_RETRY_INTERVAL, other).await.is_ok() {
                return Some(());
            }
        }
        None
    };
    tokio::time::timeout(timeout, transferred).await.ok()??;
    local.leader().map(|(_, member)| member.node_id)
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
