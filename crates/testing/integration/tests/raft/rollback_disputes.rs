//! Tests in which a peer reports that a member's data was rolled back. The report may be true or a lie.

use crate::raft::operator_commands::let_in;
use crate::raft::test_cluster::{
    RaftTestCluster, TestMember, barrier, is_kept_out, kept_out, propose,
};
use crate::raft::{wait_for_fatal, wait_until};
use conclave_core::health::alarms::AlarmKind;
use conclave_core::ports::replica::{Member, Replica};
use conclave_raft::restore::force_new_cluster::OfflineNodeFiles;
use conclave_testkit::{FatalErrorRecorder, ManualClock, SimDisk, TaskSpawner};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Forms three members, the first to falsely report the third as rolled back. Also returns the third's disk.
async fn slandered() -> (RaftTestCluster, Vec<TestMember>, SimDisk, Option<Uuid>) {
    let world = RaftTestCluster::new(3);
    let mut members = world.form().await;
    propose(&members[0].node, 1).await.unwrap();
    barrier(&members[2].node).await;
    let cluster = members[0].node.report(None, Duration::ZERO).await.cluster_id;
    let disk = world.kill(3, members.pop().unwrap(), 1);
    (world, members, disk, cluster)
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_contradicted_waits_and_loses_nothing() {
    let (world, members, disk, cluster) = slandered().await;
    world.slander(Some(1));
    let third = world.start(3, disk, cluster).await;
    let text = kept_out(&third).await.expect("it waits");
    assert!(text.contains("node 1") && !text.contains("node 2"), "{text}");

    // The member keeps waiting while the disputing peer is unreachable, even across a restart.
    world.cut(1, true);
    let disk = world.kill(3, third, 2);
    let third = world.start(3, disk, cluster).await;
    assert!(third.node.read_barrier(Duration::from_secs(60)).await.is_err());
    assert!(is_kept_out(&third).await.is_some());

    world.cut(1, false);
    world.slander(None);
    barrier(&third.node).await;
    assert_eq!(is_kept_out(&third).await, None);
    drop(members);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_contradicted_later_starts_again_and_waits() {
    let (world, _members, disk, cluster) = slandered().await;
    world.cut(1, true);
    let third = world.start(3, disk, cluster).await;
    barrier(&third.node).await;
    world.slander(Some(1));
    world.cut(1, false);
    let why = wait_for_fatal(&third.fatal).await;
    assert!(why.contains("will restart and wait"), "{why}");
    let third = world.start(3, world.kill(3, third, 2), cluster).await;
    assert!(kept_out(&third).await.is_some_and(|why| why.contains("node 1")));
}

#[tokio::test(start_paused = true)]
async fn a_reported_rollback_is_remembered_until_the_log_has_caught_up() {
    let is_rolled_back = async |disk: &SimDisk| {
        let clock = Arc::new(ManualClock::default());
        let fatal = FatalErrorRecorder::default().hook();
        let files =
            OfflineNodeFiles::open(Arc::new(disk.copy()), clock, Arc::new(TaskSpawner), fatal);
        files.unwrap().summary().await.unwrap().is_rolled_back
    };
    let (world, _members, disk, cluster) = slandered().await;
    assert!(!is_rolled_back(&disk).await);

    world.slander(Some(1));
    let third = world.start(3, disk, cluster).await;
    kept_out(&third).await.expect("it waits");
    assert!(is_rolled_back(&third.disk).await);

    world.deafen(3, true);
    world.slander(None);
    while is_kept_out(&third).await.is_some() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(is_rolled_back(&third.disk).await);

    world.deafen(3, false);
    propose(&third.node, 2).await.unwrap();
    barrier(&third.node).await;
    assert!(!is_rolled_back(&third.disk).await);
}

/// Otherwise one compromised member could stop all the others, one at a time.
#[tokio::test(start_paused = true)]
async fn whoever_has_agreed_with_a_member_does_not_stop_it_alone() {
    let (world, _members, disk, cluster) = slandered().await;
    let third = world.start(3, disk, cluster).await;
    barrier(&third.node).await;
    world.slander(Some(1));
    // A member repeats its introduction when it hears from no leader.
    world.deafen(3, true);
    let suspects = async || {
        let alarms = third.node.report(None, Duration::ZERO).await.alarms;
        alarms.into_iter().find(|alarm| alarm.kind == AlarmKind::PeerSuspect)
    };
    let mut alarm = suspects().await;
    while alarm.is_none() {
        tokio::time::sleep(Duration::from_millis(100)).await;
        alarm = suspects().await;
    }
    assert!(alarm.unwrap().text.contains("node 1 has started to report"));
    world.deafen(3, false);
    barrier(&third.node).await;
    assert_eq!(is_kept_out(&third).await, None);
}

#[tokio::test(start_paused = true)]
async fn an_operator_can_reset_a_waiting_member() {
    let (world, members, disk, cluster) = slandered().await;
    world.slander(Some(1));
    let third = world.start(3, disk, cluster).await;
    wait_until(|| !members[1].node.applicants(3).is_empty()).await;
    let anew = members[1].node.applicants(3).remove(0);
    assert_ne!(anew.member, world.identity(3).member);
    assert_eq!(Member { member: 0, ..anew.clone() }, Member { member: 0, ..world.identity(3) });

    let_in(&members[0].node, anew).await;
    let why = wait_for_fatal(&third.fatal).await;
    assert!(why.contains("rejoin as a new member"), "{why}");
}
