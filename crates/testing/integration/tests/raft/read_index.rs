//! Tests that a leader serves reads only after a majority has confirmed its leadership.

use crate::raft::test_cluster::{RaftTestCluster, TestMember, barrier, propose};
use crate::raft::{operator_commands, wait_until};
use conclave_core::machine::command::{ChangeMember, Command, MemberChange};
use conclave_core::ports::replica::{NodeRole, Replica};
use conclave_raft::transport::PeerHandler;
use conclave_raft::transport::messages::{LeaderTerm, PeerHeader, PeerRequest, PeerResponse};
use std::time::Duration;
use tokio::time::Instant;

/// Returns the leader's position in `members`, and its term and member id.
async fn leader_of(members: &[TestMember]) -> (usize, LeaderTerm) {
    loop {
        for (at, member) in members.iter().enumerate() {
            let report = member.node.report(None, Duration::from_secs(1)).await;
            if report.role == NodeRole::Leader {
                let leader = member.node.member_id().0;
                return (at, LeaderTerm { term: report.term, leader });
            }
        }
        tokio::task::yield_now().await;
    }
}

/// Returns the request header of the member at position `at`.
async fn header(world: &RaftTestCluster, members: &[TestMember], at: usize) -> PeerHeader {
    let node = &members[at].node;
    let (header, _) = world.side(at as u32 + 1);
    let cluster_id = node.report(None, Duration::ZERO).await.cluster_id;
    PeerHeader { cluster_id, incarnation: node.incarnation(), ..header }
}

/// Returns whether a follower confirms the first leader's leadership, before and after it has voted for a new leader.
async fn confirmed_before_and_after() -> (bool, bool) {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (old, leadership) = leader_of(&members).await;
    let from = header(&world, &members, old).await;
    let voter = (old + 1) % 3;
    let (_, side) = world.side(voter as u32 + 1);
    let ask = async || match side.call(from.clone(), PeerRequest::Confirm(leadership)).await {
        Ok(PeerResponse::Confirmed(confirmed)) => confirmed,
        other => panic!("{other:?}"),
    };
    let before = ask().await;
    world.cut(old as u32 + 1, true);
    // The new leader needed the votes of both remaining members.
    propose(&members[voter].node, 1).await.unwrap();
    (before, ask().await)
}

#[tokio::test(start_paused = true)]
async fn a_member_that_voted_for_another_leader_confirms_no_read() {
    assert_eq!(confirmed_before_and_after().await, (true, false));
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_confirms_blindly_is_caught() {
    use conclave_core::mutants::Mutant;
    let confirmed =
        crate::raft::test_cluster::under(Mutant::ConfirmBlindly, confirmed_before_and_after());
    assert_eq!(confirmed, (true, true));
}

/// Returns whether a leader's second read index covers a command committed after its first one.
async fn covers_a_later_command() -> bool {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let node = &members[leader_of(&members).await.0].node;
    propose(node, 1).await.unwrap();
    barrier(node).await;
    let later = propose(node, 2).await.unwrap().index;
    barrier(node).await >= later
}

/// Returns whether a leader that voted for its successor still gives a read index to a voter unaware of that.
async fn claims_after_its_vote() -> bool {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (old, leadership) = leader_of(&members).await;
    propose(&members[old].node, 1).await.unwrap();
    barrier(&members[old].node).await;
    world.cut(old as u32 + 1, true);
    let later = propose(&members[(old + 1) % 3].node, 2).await.unwrap().index;
    world.cut(old as u32 + 1, false);
    let report = members[old].node.report(Some(later), Duration::from_secs(60)).await;
    assert!(report.term > leadership.term);
    let from = header(&world, &members, (old + 1) % 3).await;
    let answer =
        world.side(old as u32 + 1).1.call(from, PeerRequest::ReadIndex(Some(leadership))).await;
    matches!(answer, Ok(PeerResponse::ReadIndex(_)))
}

/// Returns the number of confirmation requests per read round after four voters have been reduced to three.
async fn asked_after_a_removal() -> u64 {
    let world = RaftTestCluster::new(4);
    let members = world.form().await;
    let (leader, _) = leader_of(&members).await;
    let node = &members[leader].node;
    propose(node, 1).await.unwrap();
    barrier(node).await;
    let (member, to) = (node.members()[(leader + 1) % 4].clone(), MemberChange::Removed);
    operator_commands::wish(node, Command::ChangeMember(ChangeMember::new(member, to))).await;
    wait_until(|| node.members().len() == 3).await;
    let before: u64 = world.confirm_asked().values().sum();
    barrier(node).await;
    world.confirm_asked().values().sum::<u64>() - before
}

#[tokio::test(start_paused = true)]
async fn a_claim_follows_commits_votes_and_the_membership() {
    assert!(covers_a_later_command().await);
    assert!(!claims_after_its_vote().await);
    assert_eq!(asked_after_a_removal().await, 1);
}

#[cfg(debug_assertions)]
#[test]
fn the_mutants_with_an_old_claim_are_caught() {
    use crate::raft::test_cluster::under;
    use conclave_core::mutants::Mutant;
    assert!(!under(Mutant::ClaimLagsBehind, covers_a_later_command()));
    assert!(under(Mutant::ClaimNeverEnds, claims_after_its_vote()));
    assert_eq!(under(Mutant::ClaimNeverEnds, asked_after_a_removal()), 2);
}

#[tokio::test(start_paused = true)]
async fn a_member_cannot_request_a_read_index_for_another() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (leader, leadership) = leader_of(&members).await;
    let other = header(&world, &members, (leader + 1) % 3).await;
    let (_, side) = world.side(((leader + 2) % 3) as u32 + 1);
    let answer = side.call(other, PeerRequest::Confirm(leadership)).await;
    assert!(answer.is_err(), "{answer:?}");
}

#[tokio::test(start_paused = true)]
async fn only_enough_voters_for_a_majority_are_asked() {
    for (size, lacking) in [(3, 1), (5, 2)] {
        let world = RaftTestCluster::new(size);
        let members = world.form().await;
        let (leader, _) = leader_of(&members).await;
        let before: u64 = world.confirm_asked().values().sum();
        for _ in 0..10 {
            barrier(&members[leader].node).await;
        }
        let after: u64 = world.confirm_asked().values().sum();
        assert_eq!(after - before, 10 * lacking, "of {size}");
        // A follower's ReadIndex request counts as its own confirmation.
        barrier(&members[(leader + 1) % 3].node).await;
        let asked: u64 = world.confirm_asked().values().sum();
        assert_eq!(asked - after, lacking - 1, "of {size}");
    }
}

/// A hung voter delays one round by a few milliseconds; later rounds contact another voter first.
#[tokio::test(start_paused = true)]
async fn a_voter_that_is_silent_is_not_waited_for() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let (leader, _) = leader_of(&members).await;
    let node = &members[leader].node;
    for _ in 0..2 {
        let before = world.confirm_asked();
        barrier(node).await;
        let asked = world.confirm_asked();
        let first = *asked.iter().find(|(id, count)| before.get(id) != Some(count)).unwrap().0;
        world.silence(first, true);
        let begun = Instant::now();
        barrier(node).await;
        assert!(begun.elapsed() < Duration::from_millis(100), "{:?}", begun.elapsed());
        let begun = Instant::now();
        barrier(node).await;
        assert!(begun.elapsed() < Duration::from_millis(5), "{:?}", begun.elapsed());
        world.silence(first, false);
    }
}
