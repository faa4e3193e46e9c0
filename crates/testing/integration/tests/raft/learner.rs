//! Tests of learners (non-voting members): adding them, catching up, restarting, and never counting them towards a quorum.

use crate::raft::operator_commands::let_in;
use crate::raft::test_cluster::{RaftTestCluster, TestMember, barrier, digests, propose};
use conclave_core::ports::replica::{NodeRole, Replica};
use conclave_testkit::SimDisk;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

#[tokio::test(start_paused = true)]
async fn a_learner_catches_up_and_comes_back() {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    for number in 0..10 {
        propose(&members[0].node, number).await.unwrap();
    }
    let_in(&members[0].node, world.identity(4)).await;
    members.push(world.start(4, SimDisk::default(), None).await);
    same_state_everywhere(&members).await;
    assert_eq!(role(&members[3]).await, NodeRole::Learner);
    let known = members[0].node.members();
    assert_eq!(
        known.iter().map(|m| (m.node_id, m.voter)).collect::<Vec<_>>(),
        [(1, true), (2, true), (3, true), (4, false)]
    );

    let cluster = cluster_of(&members[0]).await;
    let disk = world.kill(4, members.pop().unwrap(), 1);
    for number in 10..20 {
        propose(&members[0].node, number).await.unwrap();
    }
    members.push(world.start(4, disk, cluster).await);
    same_state_everywhere(&members).await;
    assert!(propose(&members[3].node, 5).await.unwrap().replayed, "it hands proposals on");
}

/// A member that missed a node's admission does not block that node from joining.
#[tokio::test(start_paused = true)]
async fn a_member_with_an_old_membership_keeps_nobody_out() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let mut away = 0;
    for (at, member) in members.iter().enumerate() {
        if role(member).await == NodeRole::Follower {
            away = at as u32 + 1;
        }
    }
    world.deafen(away, true);
    let_in(&members[0].node, world.identity(4)).await;
    let learner = world.start(4, SimDisk::default(), None).await;
    assert!(takes_part_within(&learner, 30).await);
}

/// A follower accepts a membership change only if it knows that the request for it is committed. After a power loss the
/// leader must send that commit index, because nothing new commits until the follower accepts the change.
#[tokio::test(start_paused = true)]
async fn a_change_goes_on_after_a_loss_of_power() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let cluster = cluster_of(&members[0]).await;
    let mut followers = Vec::new();
    for (id, member) in (1..).zip(&members) {
        if role(member).await == NodeRole::Follower {
            followers.push(id);
        }
    }
    let (near, away) = (followers[0], followers[1]);
    // The lagging member learns of the operator, but misses the request to add node 5.
    let_in(&members[near as usize - 1].node, world.identity(4)).await;
    barrier(&members[away as usize - 1].node).await;
    world.deafen(away, true);
    let_in(&members[near as usize - 1].node, world.identity(5)).await;
    let killed = (1..).zip(members).map(|(id, member)| (id, world.kill(id, member, 1)));
    let mut disks: BTreeMap<u32, SimDisk> = killed.collect();
    world.deafen(away, false);
    let mut back = Vec::new();
    for id in [near, away] {
        back.push(world.start(id, disks.remove(&id).unwrap(), cluster).await);
    }
    same_state_everywhere(&back).await;
    assert_eq!(back[1].node.members().len(), 5);
}

/// The learner waits until it is added to the membership, then needs a snapshot because the log was purged.
#[tokio::test(start_paused = true)]
async fn a_learner_that_starts_first_catches_up_by_a_snapshot() {
    let mut world = RaftTestCluster::new(3);
    world.log_kept = 50;
    let mut members = world.form().await;
    for number in 0..400 {
        propose(&members[0].node, number).await.unwrap();
    }
    let learner = world.start(4, SimDisk::default(), None).await;
    assert!(!takes_part_within(&learner, 30).await, "it is not a member");
    let_in(&members[0].node, world.identity(4)).await;
    members.push(learner);
    same_state_everywhere(&members).await;
    assert_eq!(world.sent_snapshot().map(|sent| sent.to), Some(4));
}

/// Kills three voters and two learners, restarts `started`, and returns whether the last of those starts Raft.
async fn takes_part(started: &[u32]) -> bool {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    for id in [4, 5] {
        let_in(&members[0].node, world.identity(id)).await;
        members.push(world.start(id, SimDisk::default(), None).await);
    }
    same_state_everywhere(&members).await;
    // Wait until every state file holds the membership.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let cluster = cluster_of(&members[0]).await;
    let killed = (1..).zip(members);
    let mut disks: BTreeMap<u32, SimDisk> =
        killed.map(|(id, member)| (id, world.kill(id, member, u64::from(id)))).collect();
    let mut back = Vec::new();
    for id in started {
        back.push(world.start(*id, disks.remove(id).unwrap(), cluster).await);
    }
    let takes_part = takes_part_within(back.last().unwrap(), 60).await;
    assert!(back.iter().all(|member| member.fatal.reason().is_none()));
    takes_part
}

/// Each case: the restarted nodes, whether the last of them starts Raft, and whether it would if learners counted as
/// voters.
const RESTARTS: [(&[u32], bool, bool); 6] = [
    // A majority of the voters, although not of the members.
    (&[2, 1], true, false),
    (&[4, 1], false, false),
    (&[5, 4, 1], false, true),
    // A learner waits for a majority of the voters, and does not count itself.
    (&[1, 4], false, false),
    (&[1, 5, 4], false, true),
    (&[1, 2, 4], true, true),
];

#[tokio::test(start_paused = true)]
async fn a_starting_member_waits_for_a_majority_of_the_voters() {
    for (started, expected, _) in RESTARTS {
        assert_eq!(takes_part(started).await, expected, "{started:?}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_counts_learners_is_caught() {
    use conclave_core::mutants::Mutant;
    for (started, _, expected) in RESTARTS {
        let seen =
            crate::raft::test_cluster::under(Mutant::LearnerCountsAsVoter, takes_part(started));
        assert_eq!(seen, expected, "{started:?}");
    }
}

async fn takes_part_within(member: &TestMember, seconds: u64) -> bool {
    for _ in 0..seconds * 10 {
        // The reported term is 0 until Raft has started.
        if member.node.report(None, Duration::ZERO).await.term > 0 {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    false
}

async fn same_state_everywhere(members: &[TestMember]) {
    barrier(&members[0].node).await;
    let all = digests(members).await;
    assert!(all.iter().all(|digest| *digest == all[0]), "{all:?}");
}

async fn role(member: &TestMember) -> NodeRole {
    member.node.report(None, Duration::ZERO).await.role
}

async fn cluster_of(member: &TestMember) -> Option<Uuid> {
    member.node.report(None, Duration::ZERO).await.cluster_id
}
