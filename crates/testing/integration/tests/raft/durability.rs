//! Tests of durability ordering: a member that crashes at any moment recovers with a state, log and idempotency table
//! that are consistent with each other and with what it has acknowledged.

use crate::raft::test_cluster::{
    RaftTestCluster, TestMember, barrier, digests, is_kept_out, propose,
};
use conclave_core::ports::replica::{NodeRole, Replica};
use std::time::Duration;

/// Number of applied entries retained in the log.
const LOG_KEPT: u64 = 50;
/// Number of proposals, enough for the log to be purged several times.
const PROPOSALS: u128 = 200;

/// A crash scenario: the follower's disk commit latency, and the delay from the last proposal to the crash.
type CrashScenario = (Duration, Duration);

/// No disk latency and an immediate crash, so that hundreds of entries fall between two state syncs.
const AT_ONCE: [CrashScenario; 1] = [(Duration::ZERO, Duration::ZERO)];

/// Disk commits take 5 ms, so some of these crashes happen while a commit is pending.
const DURING_A_COMMIT: [CrashScenario; 4] = [
    (COMMIT, Duration::ZERO),
    (COMMIT, Duration::from_millis(4)),
    (COMMIT, Duration::from_millis(8)),
    (COMMIT, Duration::from_millis(12)),
];
const COMMIT: Duration = Duration::from_millis(5);

/// Crashes a follower during appends and purges. Returns the error that stops it from recovering, if any.
async fn stops_after_its_death((commit, pause): CrashScenario) -> Option<String> {
    let mut world = RaftTestCluster::new(3);
    world.log_kept = LOG_KEPT;
    let mut members = world.form().await;
    let follower = follower(&members).await;
    members[follower].disk.set_commit_delay(commit);
    let serving = (follower + 1) % 3;
    for number in 0..PROPOSALS {
        propose(&members[serving].node, number).await.unwrap();
    }
    barrier(&members[follower].node).await;
    propose(&members[serving].node, PROPOSALS).await.unwrap();
    tokio::time::sleep(pause).await;
    restart(&world, &mut members, follower).await;
    comes_back(&members[follower]).await
}

#[tokio::test(start_paused = true)]
async fn a_crashed_member_recovers() {
    for death in AT_ONCE.into_iter().chain(DURING_A_COMMIT) {
        assert_eq!(stops_after_its_death(death).await, None, "{death:?}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_that_break_recovery_are_caught() {
    use conclave_core::mutants::Mutant;
    let cases: [(Mutant, &[CrashScenario], &str); 3] = [
        (Mutant::AckBeforeSync, &DURING_A_COMMIT, "rolled back"),
        (Mutant::AppliedOutsideTransaction, &AT_ONCE, "STATE_DAMAGED"),
        (Mutant::PurgeAhead, &AT_ONCE, "STATE_DAMAGED: entries are missing between the state"),
    ];
    for (mutant, deaths, expected) in cases {
        let die = |death: &CrashScenario| {
            crate::raft::test_cluster::under(mutant, stops_after_its_death(*death))
        };
        let why: Vec<String> = deaths.iter().filter_map(die).collect();
        let found = why.iter().any(|why| why.contains(expected));
        assert!(found, "{}: {why:?}", mutant.name());
    }
}

/// Crashes the whole cluster during a slow disk commit. Returns whether the acknowledged writes survive.
async fn acknowledged_survives() -> bool {
    let world = RaftTestCluster::new(1);
    let mut members = world.form().await;
    members[0].disk.set_commit_delay(COMMIT);
    propose(&members[0].node, 1).await.unwrap();
    restart(&world, &mut members, 0).await;
    propose(&members[0].node, 1).await.unwrap().replayed
}

#[tokio::test(start_paused = true)]
async fn an_answer_leaves_after_the_commit() {
    assert!(acknowledged_survives().await);
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_answers_before_the_commit_is_caught() {
    use conclave_core::mutants::Mutant;
    assert!(!crate::raft::test_cluster::under(Mutant::AckBeforeSync, acknowledged_survives()));
}

/// The outcome of retrying a request after a member has caught up from a snapshot.
#[derive(Debug, PartialEq, Eq)]
struct SnapshotRetryOutcome {
    /// Whether all replicas have the same state afterwards.
    same_state: bool,
    /// The error that stops the member at its next start, if any.
    stopped: Option<String>,
}

/// Retries a request after a member was sent a snapshot. Returns `None` if the member rejects the snapshot.
async fn repeat_after_a_snapshot() -> Option<SnapshotRetryOutcome> {
    let mut world = RaftTestCluster::new(3);
    world.log_kept = LOG_KEPT;
    let mut members = world.form().await;
    let lagging = follower(&members).await;
    let id = lagging as u32 + 1;
    world.cut(id, true);
    let serving = (lagging + 1) % 3;
    for number in 0..PROPOSALS * 2 {
        propose(&members[serving].node, number).await.unwrap();
    }
    world.cut(id, false);
    let reached = members[lagging].node.read_barrier(Duration::from_secs(30)).await;
    assert_eq!(world.sent_snapshot().map(|sent| sent.to), Some(id));
    reached.ok()?;
    propose(&members[serving].node, 7).await.unwrap();
    let all = digests(&members).await;
    restart(&world, &mut members, lagging).await;
    let stopped = comes_back(&members[lagging]).await;
    Some(SnapshotRetryOutcome { same_state: all.iter().all(|digest| *digest == all[0]), stopped })
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_holds_the_idempotency_records() {
    let expected = SnapshotRetryOutcome { same_state: true, stopped: None };
    assert_eq!(repeat_after_a_snapshot().await, Some(expected));
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_leaves_the_memory_out_is_caught() {
    use conclave_core::mutants::Mutant;
    // The snapshot is rejected because the other voters have a different digest at its index.
    let seen =
        crate::raft::test_cluster::under(Mutant::MemoryLostInSnapshot, repeat_after_a_snapshot());
    assert_eq!(seen, None);
}

/// Kills a member, discarding its unsynced writes, and restarts it at once.
async fn restart(world: &RaftTestCluster, members: &mut Vec<TestMember>, place: usize) {
    let id = place as u32 + 1;
    let member = members.remove(place);
    let cluster = member.node.report(None, Duration::ZERO).await.cluster_id;
    let disk = world.kill(id, member, 1);
    members.insert(place, world.start(id, disk, cluster).await);
}

/// Returns the reason if the member stops or is excluded within a minute; otherwise asserts that it serves reads.
async fn comes_back(member: &TestMember) -> Option<String> {
    let reached = member.node.read_barrier(Duration::from_secs(60)).await;
    // Give the background scrub time to finish.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let why = is_kept_out(member).await;
    assert!(why.is_some() || reached.is_ok(), "{reached:?}");
    why
}

async fn follower(members: &[TestMember]) -> usize {
    for (place, member) in members.iter().enumerate() {
        if member.node.report(None, Duration::ZERO).await.role == NodeRole::Follower {
            return place;
        }
    }
    panic!("nobody follows");
}
