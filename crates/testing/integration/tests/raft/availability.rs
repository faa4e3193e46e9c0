//! Availability tests: the cluster keeps serving despite a hung disk, a dead leader or a truncated read index.

use crate::raft::test_cluster::{RaftTestCluster, TestMember, barrier, digests, proposal, propose};
use crate::raft::{is_leader, wait_until};
use conclave_core::ports::replica::{ProposeError, Replica, Unavailable};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Upper bound on a command's latency in the test cluster when nothing delays it.
const AT_ONCE: Duration = Duration::from_millis(100);
/// The minimum election timeout of the test cluster.
const ELECTION: Duration = Duration::from_millis(1_500);

fn leader_of(members: &[TestMember]) -> Option<usize> {
    members.iter().position(is_leader)
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_hangs_holds_nothing_up() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let first = leader_of(&members).unwrap();
    let other = &members[(first + 1) % 3].node;
    members[first].disk.set_commit_delay(Duration::from_secs(20));
    let begun = Instant::now();
    for number in 0..200 {
        let one = Instant::now();
        propose(other, number).await.unwrap();
        // The bound also holds during the leadership transfer, which costs one round of voting.
        assert!(one.elapsed() < AT_ONCE, "command {number} took {:?}", one.elapsed());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let is_handed_on = |member: &TestMember| {
        is_leader(member) && member.node.member_id() != members[first].node.member_id()
    };
    assert!(members.iter().any(is_handed_on), "after {:?}", begun.elapsed());
    let refused = members[first].node.read_barrier(Duration::from_secs(60)).await;
    assert_eq!(refused, Err(Unavailable::Disk), "its clients go elsewhere");

    members[first].disk.set_commit_delay(Duration::ZERO);
    while members[first].node.read_barrier(AT_ONCE).await.is_err() {
        tokio::time::sleep(AT_ONCE).await;
    }
    let all = digests(&members).await;
    assert!(all.iter().all(|digest| *digest == all[0]), "{all:?}");
    assert_eq!(members[first].fatal.reason(), None);
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_hangs_releases_the_requests_that_it_has_accepted() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let first = leader_of(&members).unwrap();
    let TestMember { node, disk, .. } = &members[first];
    disk.set_commit_delay(Duration::from_secs(20));
    // The followers' responses no longer arrive, as when the Raft task waits for the disk.
    world.cut(first as u32 + 1, true);
    let (limit, expected) = (10 * ELECTION, ELECTION * 3 / 2);
    let results = tokio::join!(
        timeout(expected, node.propose(proposal(1), limit)),
        timeout(expected, node.read_barrier(limit)),
    );
    assert_eq!(results, (Ok(Err(ProposeError::Unknown)), Ok(Err(Unavailable::Disk))));
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_disk_hangs_releases_its_requests_when_the_leader_changes() {
    let world = RaftTestCluster::new(5);
    let members = world.form().await;
    let first = leader_of(&members).unwrap();
    let TestMember { node, disk, .. } = &members[(first + 1) % 5];
    disk.set_commit_delay(Duration::from_secs(25));
    propose(node, 1).await.unwrap();
    tokio::time::sleep(4 * ELECTION).await;
    node.read_barrier(AT_ONCE).await.expect("it serves requests while it hears the leader");

    // The leader fails with both requests in flight. The follower cannot store a vote, so it cannot follow the next one.
    world.silence(first as u32 + 1, true);
    let (write, read, ()) = tokio::join!(
        timeout(ELECTION, node.propose(proposal(2), 10 * ELECTION)),
        timeout(ELECTION, node.read_barrier(10 * ELECTION)),
        async {
            tokio::time::sleep(AT_ONCE).await;
            world.cut(first as u32 + 1, true);
        },
    );
    assert_eq!((write, read), (Ok(Err(ProposeError::Unknown)), Ok(Err(Unavailable::Disk))));
}

#[tokio::test(start_paused = true)]
async fn a_false_term_in_a_pre_vote_response_does_not_prevent_later_elections() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let leader = leader_of(&members).unwrap();
    world.falsify_pre_vote_terms(true);
    world.cut(leader as u32 + 1, true);
    tokio::time::sleep(4 * ELECTION).await;
    world.falsify_pre_vote_terms(false);
    let others = [1, 2].map(|step| &members[(leader + step) % 3]);
    wait_until(|| others.into_iter().any(is_leader)).await;
    propose(&others[0].node, 1).await.unwrap();
}

/// Returns the highest command latency while the log is being purged repeatedly.
async fn slowest_beside_purges() -> Duration {
    let mut world = RaftTestCluster::new(3);
    world.log_kept = 50;
    let members = world.form().await;
    let mut slowest = Duration::ZERO;
    for number in 0..500 {
        let one = Instant::now();
        propose(&members[0].node, number).await.unwrap();
        slowest = slowest.max(one.elapsed());
    }
    slowest
}

#[tokio::test(start_paused = true)]
async fn purging_the_log_does_not_block_on_the_state_file() {
    let slowest = slowest_beside_purges().await;
    assert!(slowest < AT_ONCE, "{slowest:?}");
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_waits_for_the_state_is_caught() {
    use conclave_core::mutants::Mutant;
    let slowest = crate::raft::test_cluster::under(Mutant::WaitForState, slowest_beside_purges());
    assert!(slowest > Duration::from_secs(1), "{slowest:?}");
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_disk_keeps_hanging_stops() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let first = leader_of(&members).unwrap();
    members[first].disk.set_commit_delay(Duration::from_secs(3_600));
    propose(&members[(first + 1) % 3].node, 1).await.unwrap();
    tokio::time::sleep(Duration::from_secs(32)).await;
    let reason = members[first].fatal.reason().unwrap_or_default();
    assert!(reason.contains("DISK_HANGS"), "{reason}");
    propose(&members[(first + 1) % 3].node, 2).await.unwrap();
}

/// Returns the latency of a command proposed at the moment the leader dies.
async fn after_the_death_of_a_leader(seed: u64) -> Duration {
    let mut world = RaftTestCluster::new(3);
    world.member_ids = seed * 1_000;
    let mut members = world.form().await;
    let first = leader_of(&members).unwrap();
    let leader = members.remove(first);
    // Do not restart the old leader: its introduction would also trigger a failover.
    let _disk = world.kill(first as u32 + 1, leader, seed);
    let begun = Instant::now();
    propose(&members[0].node, 1).await.unwrap();
    begun.elapsed()
}

#[tokio::test(start_paused = true)]
async fn requests_do_not_wait_for_a_dead_leader() {
    for seed in 0..20 {
        let took = after_the_death_of_a_leader(seed).await;
        assert!(took < ELECTION / 2, "seed {seed}: {took:?}");
    }
}

/// A read waits on a new leader whose log ends with unreplicated entries of an earlier term, and which cannot
/// replicate. Another leader then truncates those entries. Returns whether the read still completes.
async fn is_answered_after_a_cut() -> bool {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    let first = leader_of(&members).unwrap();
    let id = |place: usize| (place % 3) as u32 + 1;
    world.deafen(id(first + 1), true);
    world.deafen(id(first + 2), true);
    for number in 0..5 {
        let _ =
            members[first].node.propose(crate::raft::test_cluster::proposal(number), AT_ONCE).await;
    }
    let leader = members.remove(first);
    let cluster = leader.node.report(None, Duration::ZERO).await.cluster_id;
    let disk = world.kill(id(first), leader, 1);
    members.insert(first, world.start(id(first), disk, cluster).await);
    // Only the member with the longest log can win, with the vote of the one reachable follower.
    world.lose_entries(true);
    world.deafen(id(first + 1), false);
    wait_until(|| is_leader(&members[first])).await;

    let node = members[first].node.clone();
    let asked = tokio::spawn(async move { barrier(&node).await });
    tokio::time::sleep(Duration::from_millis(500)).await;
    world.cut(id(first), true);
    world.lose_entries(false);
    world.deafen(id(first + 2), false);
    propose(&members[(first + 1) % 3].node, 9).await.unwrap();
    world.cut(id(first), false);
    timeout(Duration::from_secs(10), asked).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn requests_do_not_wait_for_a_truncated_entry() {
    assert!(is_answered_after_a_cut().await);
}
