//! Fast failover: followers skip the election timeout when the leader's process is known to be gone.
//!
//! A leader counts as gone when its append stream has closed and its address refuses connections, or when it introduces
//! itself after a restart. Only then does a follower drop the leader's lease and campaign. A live leader is unaffected,
//! since the other followers keep its lease and refuse to vote. Power loss, partitions and hung processes give no such
//! signal, and cost a full election timeout.

use super::PeerTracker;
use crate::transport::messages::PeerRequest;
use crate::transport::{TransportError, target_of};
use openraft::raft::TransferLeaderRequest;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Number of probes of the leader's address. A dying process does not close all its sockets at once.
const TRIES: u32 = 10;
/// Delay before each probe of the leader's address.
const PAUSE: Duration = Duration::from_millis(50);

/// Time that each voter gets to campaign before the next one starts: a few round trips and disk syncs.
const TURN: Duration = Duration::from_millis(150);
/// Number of times that each voter campaigns before falling back to the normal election timeout.
const CAMPAIGNS: u32 = 3;

/// What a follower needs to notice that the leader is gone, and to decide when to campaign.
#[derive(Default)]
pub(crate) struct FailoverState {
    /// Number of open inbound append streams.
    pub(crate) append_streams: AtomicU64,
    /// Incarnation number of the leader that opened the most recent inbound append stream.
    pub(crate) leader_incarnation: AtomicU64,
    /// Whether another voter is fit to lead while this one is not (sealed, skewed clock or unhealthy disk).
    pub(crate) is_less_fit: AtomicBool,
}

impl PeerTracker {
    /// Called when the last append stream from `member` has closed. Starts a failover if that leader is dead.
    pub(crate) async fn on_append_streams_closed(&self, member: u64) {
        let local = &self.local;
        for _ in 0..TRIES {
            tokio::time::sleep(PAUSE).await;
            if self.failover.append_streams.load(Ordering::Relaxed) > 0 || local.is_stopping() {
                return;
            }
            let Some((_, node)) = local.leader().filter(|(leader, _)| *leader == member) else {
                return;
            };
            let Some(transport) = local.transport() else { return };
            let asked =
                transport.call(target_of(member, &node), PeerRequest::Report(None, 0), TURN);
            match asked.await {
                Err(TransportError::Refused(_)) => return self.replace_leader(member).await,
                // The leader is still alive.
                Ok(_) => return,
                Err(_) => {}
            }
        }
    }

    /// Campaigns, taking turns with the other voters, to replace the leader `gone` whose process has exited.
    pub(crate) async fn replace_leader(&self, gone: u64) {
        let local = &self.local;
        let Some(raft) = local.consensus() else { return };
        let led =
            local.server(|now| (now.current_leader == Some(gone)).then_some(now.vote)).flatten();
        let Some(vote) = led else { return };
        // A transfer to the dead leader itself elects no member; it only expires the leader lease.
        let end_of_lease = TransferLeaderRequest::new(vote, gone, None);
        if raft.handle_transfer_leader(end_of_lease).await.is_err() {
            return;
        }
        let Some((turn, voters)) = self.turn_after(gone) else { return };
        // A voter that is unfit to lead lets all the others campaign first.
        let turn =
            if self.failover.is_less_fit.load(Ordering::Relaxed) { turn + voters } else { turn };
        tracing::info!(
            leader = format!("{gone:016x}"),
            "lost contact with the leader: electing a new one"
        );
        tokio::time::sleep(TURN * turn).await;
        for _ in 0..CAMPAIGNS {
            let is_open = local.server(|now| now.vote == vote) == Some(true);
            if !is_open || local.is_stopping() || raft.trigger().elect(true).await.is_err() {
                return;
            }
            tokio::time::sleep(TURN * voters).await;
        }
    }

    /// Returns this member's position among the voters other than `gone`, and the number of those voters.
    fn turn_after(&self, gone: u64) -> Option<(u32, u32)> {
        let membership = self.local.server(|now| now.membership_config.clone())?;
        let left = membership.membership().voter_ids().filter(|voter| *voter != gone);
        let mut left: Vec<u64> = left.collect();
        left.sort_unstable();
        let turn = left.iter().position(|voter| *voter == self.local.id())?;
        Some((u32::try_from(turn).ok()?, u32::try_from(left.len()).ok()?))
    }
}
