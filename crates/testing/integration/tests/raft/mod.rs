//! In-process cluster tests: bootstrap, restarts, catching up, read barriers and rejected members.

mod adversarial;
#[path = "../../../../../tests/compatibility/archive.rs"]
mod archive;
mod availability;
mod byzantine;
mod durability;
mod join_tokens;
mod leadership_transfer;
mod learner;
mod minimal_quorum;
mod operator_commands;
mod read_index;
mod releases;
mod retries;
mod returning_members;
mod rollback_disputes;
mod snapshots;
mod test_cluster;
mod upgrade;

use conclave_core::ports::replica::{NodeRole, ProposeError, Replica, Unavailable};
use conclave_core::state::record_store::{Records, Table};
use conclave_raft::adapter::types::{SeededRuntime, TypeConfig};
use conclave_raft::apply::{Applier, ApplierDependencies, ApplierHandle, StateMachineAdapter};
use conclave_raft::replication::last_vote::LastVote;
use conclave_raft::replication::leader_state::LeaderStateCache;
use conclave_raft::replication::log_store::LogStore;
use conclave_storage::{LogFile, SnapshotTempDir, StateFile};
use conclave_testkit::{FatalErrorRecorder, ManualClock, SMALL_LOG, SimDisk, TaskSpawner};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::testing::{blank_ent, log_id};
use openraft::{RaftLogReader, StorageError};
use std::sync::Arc;
use std::time::Duration;
use test_cluster::{RaftTestCluster, TestMember, barrier, digests, kept_out, propose};

struct TestStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, StateMachineAdapter> for TestStoreBuilder {
    async fn build(&self) -> Result<((), LogStore, StateMachineAdapter), StorageError<TypeConfig>> {
        let fatal = FatalErrorRecorder::default().hook();
        let disk = Arc::new(SimDisk::default());
        let log = LogFile::open(disk.clone(), &TaskSpawner, fatal, SMALL_LOG).unwrap();
        let (machine, _) = state_machine(disk, &log);
        // The suite purges entries before it applies them, and expects the purge at once. The log store postpones a purge
        // while its state has unsynced changes, so it gets a state that stays empty.
        let (_, empty) = state_machine(Arc::default(), &log);
        let store = LogStore::new(log, empty, LastVote::of(None), LeaderStateCache::default());
        Ok(((), store, machine))
    }
}

fn state_machine(disk: Arc<SimDisk>, log: &LogFile) -> (StateMachineAdapter, ApplierHandle) {
    let (fatal, clock) = (FatalErrorRecorder::default().hook(), Arc::new(ManualClock::default()));
    let state = StateFile::open(disk.clone(), clock, fatal.clone()).unwrap();
    let snapshots = SnapshotTempDir::open(disk).unwrap();
    let spawner = Arc::new(TaskSpawner);
    let parts = ApplierDependencies {
        state: state.clone(),
        log: log.clone(),
        observer: Arc::new(test_cluster::NoopNodeHooks),
        spawner: spawner.clone(),
        fatal,
        feature_level: conclave_core::feature_levels::SUPPORTED,
    };
    let (applier, handle) = Applier::open(parts).unwrap();
    tokio::spawn(applier.run());
    (StateMachineAdapter::new(state, handle.clone(), snapshots, spawner, log.clone()), handle)
}

#[tokio::test]
async fn the_storage_passes_the_suite_of_the_consensus_library() {
    SeededRuntime::scope(1, Suite::test_all(TestStoreBuilder)).await.unwrap();
}

#[tokio::test]
async fn entries_behind_a_gap_are_sent_to_nobody() {
    let read = async {
        let ((), mut store, _) = TestStoreBuilder.build().await.unwrap();
        let entries = (1..=9).map(|index| blank_ent::<TypeConfig>(1, 1, index));
        store.append(entries, IOFlushed::noop()).await.unwrap();
        store.purge(log_id::<TypeConfig>(1, 1, 4)).await.unwrap();
        let mut sent = Vec::new();
        for start in [3, 4, 5, 9] {
            sent.push(store.limited_get_log_entries(start, 10).await.unwrap().len());
        }
        sent
    };
    assert_eq!(SeededRuntime::scope(1, read).await, [0, 0, 5, 1]);
}

#[tokio::test(start_paused = true)]
async fn three_members_agree_and_each_serves() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    for (number, member) in members.iter().cycle().take(30).enumerate() {
        let applied = propose(&member.node, number as u128).await.unwrap();
        assert!(!applied.replayed);
        assert!(barrier(&member.node).await >= applied.index);
    }
    let repeat = propose(&members[1].node, 3).await.unwrap();
    assert!(repeat.replayed);
    let all = digests(&members).await;
    assert!(all.iter().all(|digest| *digest == all[0]), "{all:?}");
    let leaders = futures::future::join_all(
        members.iter().map(|m| m.node.report(None, Duration::from_secs(1))),
    )
    .await;
    assert_eq!(leaders.iter().filter(|report| report.role == NodeRole::Leader).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn everything_acknowledged_survives_the_death_of_all() {
    for seed in 0..8 {
        let world = RaftTestCluster::new(3);
        let mut members = world.form().await;
        let cluster = members[0].node.report(None, Duration::ZERO).await.cluster_id;
        for number in 0..20 {
            propose(&members[number % 3].node, number as u128).await.unwrap();
        }
        let mut disks = Vec::new();
        for (at, member) in members.drain(..).enumerate() {
            disks.push(world.kill(at as u32 + 1, member, seed * 3 + at as u64));
        }
        for (at, disk) in disks.into_iter().enumerate() {
            members.push(world.start(at as u32 + 1, disk, cluster).await);
        }
        for number in 0..20 {
            let again = propose(&members[number % 3].node, number as u128).await.unwrap();
            assert!(again.replayed, "seed {seed}: request {number} was lost");
        }
        let all = digests(&members).await;
        assert!(all.iter().all(|digest| *digest == all[0]), "seed {seed}: {all:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_copy_of_a_data_directory_is_refused() {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    let cluster = members[0].node.report(None, Duration::ZERO).await.cluster_id;
    propose(&members[0].node, 1).await.unwrap();
    let old = members[2].disk.copy();
    for number in 2..40 {
        propose(&members[0].node, number).await.unwrap();
    }
    // First a normal restart: the newest data directory is accepted.
    let third = members.pop().unwrap();
    let newest = world.kill(3, third, 1);
    let third = world.start(3, newest, cluster).await;
    barrier(&third.node).await;
    world.kill(3, third, 2);
    let amnesiac = world.start(3, old, cluster).await;
    let why = kept_out(&amnesiac).await;
    assert!(why.is_some_and(|why| why.contains("rolled back")), "an old copy takes part");
    propose(&members[0].node, 99).await.unwrap();
}

/// A node with an empty data directory waits until an operator admits it.
#[tokio::test(start_paused = true)]
async fn a_new_directory_does_not_take_an_old_members_place() {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    world.kill(2, members.remove(1), 5);
    let wiped = world.start_as(2, 999, SimDisk::default(), None).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(
        (wiped.node.report(None, Duration::ZERO).await.term, wiped.fatal.reason()),
        (0, None)
    );
    for member in &members {
        let applicants = member.node.applicants(2);
        assert_eq!(applicants.iter().map(|it| it.member).collect::<Vec<_>>(), [999]);
        assert!(member.node.members().iter().all(|it| it.member != 999));
    }
}

/// Stops a member, modifies its state file directly, and restarts it.
async fn restart_changed(
    world: &RaftTestCluster,
    members: &mut Vec<TestMember>,
    change: impl FnOnce(&mut conclave_storage::ApplyTxn),
) -> TestMember {
    let cluster = members[0].node.report(None, Duration::ZERO).await.cluster_id;
    let disk = world.kill(3, members.pop().unwrap(), 1);
    let clock = Arc::new(ManualClock::default());
    let state =
        StateFile::open(Arc::new(disk.clone()), clock, FatalErrorRecorder::default().hook())
            .unwrap();
    let mut transaction = state.begin();
    change(&mut transaction);
    transaction.commit(&[]);
    state.sync();
    drop(state);
    world.start(3, disk, cluster).await
}

/// A deleted record has no checksum to fail, so only the digest over all records reveals the loss. The other members
/// keep running.
#[tokio::test(start_paused = true)]
async fn a_lost_record_is_found_by_the_scrub() {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    for number in 0..5 {
        propose(&members[0].node, number).await.unwrap();
    }
    // Wait until the records have been synced to the state file.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let odd = restart_changed(&world, &mut members, |transaction| {
        transaction.delete(Table::Changes, &0u64.to_be_bytes());
    })
    .await;
    let why = wait_for_fatal(&odd.fatal).await;
    assert!(why.contains("STATE_DAMAGED"), "{why}");
    propose(&members[0].node, 9).await.unwrap();
    assert!(members.iter().all(|member| member.fatal.reason().is_none()));
}

#[tokio::test(start_paused = true)]
async fn writes_and_reads_fail_without_a_quorum() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let survivor = (0..3).find(|at| !is_leader(&members[*at])).unwrap();
    for other in (0..3).filter(|at| *at != survivor) {
        world.cut(other as u32 + 1, true);
    }
    let timeout = Duration::from_secs(5);
    let node = &members[survivor].node;
    let refused = node.propose(test_cluster::proposal(1), timeout).await;
    assert_eq!(refused, Err(ProposeError::Unavailable(Unavailable::NoQuorum)));
    assert_eq!(node.read_barrier(timeout).await, Err(Unavailable::NoQuorum));
    for other in 1..=3 {
        world.cut(other, false);
    }
    propose(node, 1).await.unwrap();
}

/// A lagging member that can reach a quorum reports `CatchingUp`, not a loss of quorum.
#[tokio::test(start_paused = true)]
async fn a_member_that_is_behind_is_told_from_one_without_a_quorum() {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let leader = members.iter().position(is_leader).unwrap();
    let behind = (0..3).find(|at| *at != leader).unwrap();
    let node = &members[behind].node;
    barrier(node).await;
    world.deafen(behind as u32 + 1, true);
    propose(&members[leader].node, 1).await.unwrap();
    // Use a timeout shorter than the election timeout.
    let reached = node.read_barrier(Duration::from_millis(500)).await;
    assert_eq!(reached, Err(Unavailable::CatchingUp));
    world.deafen(behind as u32 + 1, false);
    barrier(node).await;
}

/// Returns whether a read that arrives while a barrier round is in flight gets a read index of its own.
async fn late_arrival_gets_a_new_round() -> bool {
    let world = RaftTestCluster::new(3);
    let members = world.form().await;
    let follower = members.iter().find(|member| !is_leader(member)).unwrap();
    let before = world.read_index_asked();
    world.gate_read_index();
    let first = tokio::spawn({
        let node = follower.node.clone();
        async move { barrier(&node).await }
    });
    while world.read_index_asked() == before {
        tokio::task::yield_now().await;
    }
    // Let the round run until its response is held at the gate.
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
    let late = tokio::spawn({
        let node = follower.node.clone();
        async move { barrier(&node).await }
    });
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
    world.open_gate();
    first.await.unwrap();
    late.await.unwrap();
    world.read_index_asked() >= before + 2
}

#[tokio::test(start_paused = true)]
async fn a_request_never_joins_a_round_that_was_sent() {
    assert!(late_arrival_gets_a_new_round().await);
}

#[cfg(debug_assertions)]
#[tokio::test(start_paused = true)]
async fn the_mutant_that_joins_a_sent_round_is_caught() {
    // The active mutant is process-wide, so this test reruns itself in a child process.
    if std::env::var_os("IN_OWN_PROCESS").is_none() {
        let test = std::thread::current().name().unwrap().to_owned();
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        let output = child.args(["--exact", &test]).env("IN_OWN_PROCESS", "1").output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && report.contains(" 1 passed;"), "{report}");
        return;
    }
    conclave_core::mutants::choose("join_sent_round").unwrap();
    assert!(!late_arrival_gets_a_new_round().await);
}

fn is_leader(member: &TestMember) -> bool {
    use futures::FutureExt;
    let report = member.node.report(None, Duration::ZERO).now_or_never();
    report.is_some_and(|report| report.role == NodeRole::Leader)
}

/// Polls until `is_so` returns true.
async fn wait_until(is_so: impl Fn() -> bool) {
    for _ in 0..600 {
        if is_so() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("it did not come about");
}

async fn wait_for_fatal(fatal: &FatalErrorRecorder) -> String {
    for _ in 0..600 {
        if let Some(reason) = fatal.reason() {
            return reason;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("the member was not stopped");
}
