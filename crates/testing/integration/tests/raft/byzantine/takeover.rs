//! A malicious member claims leadership while the previous leader is still committing entries.

use super::{ByzantineLeaderCluster, all_accepted, foreign_state_after};
use conclave_core::ports::replica::Replica;
use conclave_raft::adapter::types::{AppendRequest, LogId, TypeConfig, Vote};
use conclave_raft::transport::PeerHandler;
use conclave_raft::transport::messages::PeerRequest;
use futures::StreamExt;
use openraft::testing::blank_ent;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

/// Sends the first member committed entries of `term`, up to the index `last`. Returns whether it accepts them.
async fn commit(cluster: &ByzantineLeaderCluster, term: u64, last: u64) -> bool {
    let from = cluster.members[2].node.header(None);
    let (prev_term, prev) = cluster.last;
    let entry = |index| blank_ent::<TypeConfig>(term, from.member, index);
    let append = AppendRequest {
        vote: Vote::new_committed(term, from.member),
        prev_log_id: Some(LogId { leader_id: prev_term.into(), index: prev }),
        entries: (prev + 1..=last).map(entry).collect(),
        leader_commit: Some(entry(last).log_id),
    };
    all_accepted(&[cluster.world.side(1).1.call(from, PeerRequest::Append(append)).await], last)
}

/// Suspends `takeover` after `polls` polls, and lets the previous leader commit other entries up to `last` meanwhile.
/// Checks that the member accepts exactly one of the two and keeps running. Returns false if `takeover` ended earlier.
async fn interrupt(
    cluster: &ByzantineLeaderCluster,
    takeover: impl Future<Output = bool>,
    polls: u32,
    last: u64,
) -> bool {
    let mut takeover = std::pin::pin!(takeover);
    let mut polled = 0;
    let ended = poll_fn(|context| {
        polled += 1;
        match takeover.as_mut().poll(context) {
            Poll::Pending if polled == polls => Poll::Ready(None),
            other => other.map(Some),
        }
    });
    if let Some(is_accepted) = ended.await {
        assert!(is_accepted && polls > 1, "an undisturbed takeover succeeds");
        return false;
    }
    let previous_is_accepted = commit(cluster, cluster.term, last).await;
    assert_ne!(takeover.await, previous_is_accepted, "after {polls} polls");
    let member = &cluster.members[0];
    let report = member.node.report(Some(last), Duration::from_secs(1)).await;
    assert_eq!((member.fatal.reason(), report.applied_index), (None, last), "after {polls} polls");
    let term = cluster.term + 100;
    assert!(commit(cluster, term, cluster.last.1).await, "Raft has stopped after {polls} polls");
    true
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_races_with_a_commit_stops_no_member() {
    for polls in 1.. {
        let cluster = ByzantineLeaderCluster::begin().await;
        let last = cluster.last.1 + 1;
        if !interrupt(&cluster, commit(&cluster, cluster.term + 1, last), polls, last).await {
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_races_with_a_commit_stops_no_member() {
    let sent = foreign_state_after(5).await;
    let last = sent.head.meta.last_log_id.unwrap();
    for polls in 1.. {
        let cluster = ByzantineLeaderCluster::begin().await;
        assert!(last.leader_id.term > cluster.term);
        // The member trusts a snapshot if no other voter responds.
        cluster.world.cut(2, true);
        let (from, mut sent) = (cluster.members[2].node.header(None), sent.clone());
        sent.head.vote = Vote::new_committed(last.leader_id.term, from.member);
        let chunks = futures::stream::iter(sent.chunks.into_iter().map(Ok)).boxed();
        let (_, member) = cluster.world.side(1);
        let takeover = async { member.snapshot(from, sent.head, chunks).await.is_ok() };
        if !interrupt(&cluster, takeover, polls, last.index).await {
            break;
        }
    }
}
