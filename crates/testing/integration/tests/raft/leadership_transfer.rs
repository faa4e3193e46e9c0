//! Tests of leadership transfer on shutdown, and of the liveness probe.

use crate::raft::test_cluster::{RaftTestCluster, TestMember, digests, propose};
use conclave_core::ports::replica::{NodeRole, Replica};
use std::time::Duration;
use tokio::time::Instant;

/// Far longer than an election takes when it does not have to wait for a timeout.
const IN_TIME: Duration = Duration::from_secs(5);
/// The minimum election timeout of the test cluster. A takeover this slow was not a leadership transfer.
const ELECTION: Duration = Duration::from_millis(1_500);

#[tokio::test(start_paused = true)]
async fn a_transfer_completes_before_the_election_timeout() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    for number in 0..20 {
        let (leader, _) = leader_of(&members).await;
        let begun = Instant::now();
        let in_flight = propose(&members[number % 3].node, number as u128);
        let (successor, proposed) =
            tokio::join!(leader.node.transfer_leadership_away(IN_TIME), in_flight);
        proposed.unwrap();
        assert!(begun.elapsed() < ELECTION, "hand-on {number} took {:?}", begun.elapsed());
        let (_, now) = leader_of(&members).await;
        assert_eq!(successor, Some(now), "hand-on {number}");
    }
    let all = digests(&members).await;
    assert!(all.iter().all(|digest| *digest == all[0]), "{all:?}");
}

/// A leader watches no other leader. The election needs its vote, so it must start to watch again.
#[tokio::test(start_paused = true)]
async fn a_former_leader_helps_to_replace_its_silent_successor() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (former, _) = leader_of(&members).await;
    tokio::time::sleep(ELECTION).await;
    let successor = former.node.transfer_leadership_away(IN_TIME).await.unwrap();
    propose(&former.node, 1).await.unwrap();

    world.cut(successor, true);
    tokio::time::sleep(ELECTION).await;

    let others = members.into_iter().filter(|member| member.id() != successor);
    let others = Vec::from_iter(others);
    propose(&leader_of(&others).await.0.node, 2).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_lost_transfer_request_is_retried() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (leader, _) = leader_of(&members).await;
    world.lose_next_transfer();
    let begun = Instant::now();
    let successor = leader.node.transfer_leadership_away(IN_TIME).await;
    assert!(world.has_lost_transfer());
    assert_eq!(successor, Some(leader_of(&members).await.1));
    assert!(begun.elapsed() < ELECTION, "it took {:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_member_is_not_chosen_as_successor() {
    for which in 0..2 {
        let world = RaftTestCluster::new(3);
        let members = world.form().await;
        let (leader, id) = leader_of(&members).await;
        let followers: Vec<u32> = (1..=3).filter(|other| *other != id).collect();
        let (away, there) = (followers[which], followers[1 - which]);
        world.cut(away, true);
        // The log is idle, so the leader can tell the followers apart only by their last heartbeat response.
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(leader.node.transfer_leadership_away(IN_TIME).await, Some(there));
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_requires_a_leader_and_a_successor() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (_, id) = leader_of(&members).await;
    for member in members.iter().filter(|member| member.id() != id) {
        assert_eq!(member.node.transfer_leadership_away(IN_TIME).await, None);
    }
    assert_eq!(leader_of(&members).await.1, id, "nobody was disturbed");

    let alone = RaftTestCluster::new(1).form().await;
    assert_eq!(alone[0].node.transfer_leadership_away(IN_TIME).await, None);
    propose(&alone[0].node, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_raft_loop_responds_even_without_a_quorum_until_shutdown() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    for id in 1..=2 {
        world.cut(id, true);
    }
    tokio::time::sleep(Duration::from_secs(10)).await;
    for member in &members {
        assert!(member.node.turns().await);
        member.node.shutdown().await.unwrap();
        assert!(!member.node.turns().await);
    }
}

impl TestMember {
    fn id(&self) -> u32 {
        let own = self.node.member_id().0;
        let members = self.node.members();
        members.iter().find(|member| member.member == own).unwrap().node_id
    }
}

/// Returns the current leader and its node id.
async fn leader_of(members: &[TestMember]) -> (&TestMember, u32) {
    for member in members {
        if member.node.report(None, Duration::ZERO).await.role == NodeRole::Leader {
            return (member, member.id());
        }
    }
    panic!("nobody leads");
}
