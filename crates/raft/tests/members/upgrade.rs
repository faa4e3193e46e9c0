//! The feature level of a cluster whose members are upgraded one after the other.

use crate::wishes::initialize;
use crate::world::{TestMember, World, barrier};
use conclave_core::replica::Replica;
use conclave_core::state::State;
use conclave_raft::StartError;
use conclave_testkit::SimDisk;
use std::time::Duration;
use uuid::Uuid;

/// Starts a member again, on what it had, as a release that supports `level`.
async fn upgrade(world: &mut World, members: &mut [TestMember], place: usize, level: u32) {
    world.feature_level = level;
    let id = place as u32 + 1;
    let cluster = cluster_of(&members[place]).await;
    let disk = members[place].disk.crash(1);
    members[place].node.shutdown().await.ok();
    members[place] = world.start(id, disk, cluster).await;
    barrier(&members[place].node).await;
}

async fn cluster_of(member: &TestMember) -> Option<Uuid> {
    member.node.report(None, Duration::from_secs(1)).await.cluster_id
}

fn level(member: &TestMember) -> u32 {
    State(&*member.node.state()).machine().feature_level()
}

#[tokio::test(start_paused = true)]
async fn what_one_member_does_not_support_is_used_by_none() {
    let mut world = World::new(3);
    let mut members = world.form().await;
    initialize(&members[0].node).await;
    for place in [0, 1] {
        upgrade(&mut world, &mut members, place, 3).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(members.iter().map(level).max(), Some(1), "an old member is there");
    }
    upgrade(&mut world, &mut members, 2, 2).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(members.iter().map(level).collect::<Vec<_>>(), [2, 2, 2]);

    // Back to the release before: it would not understand the others.
    let disk: SimDisk = members[0].disk.crash(2);
    world.feature_level = 1;
    let refused = world.try_start(1, world.identity(1).member, disk, None).await.err();
    assert!(matches!(refused, Some(StartError::NewerCluster { needed: 2, supported: 1 })));
}

/// Two members of a newer release run; the third is down.
async fn level_with_a_silent_member(is_initialized: bool) -> u32 {
    let mut world = World::new(3);
    let mut members = world.form().await;
    if is_initialized {
        initialize(&members[0].node).await;
    }
    for place in [0, 1] {
        upgrade(&mut world, &mut members, place, 3).await;
    }
    world.cut(3, true);
    tokio::time::sleep(Duration::from_secs(60)).await;
    level(&members[0])
}

#[tokio::test(start_paused = true)]
async fn a_silent_member_holds_the_level_back_only_after_the_init() {
    assert_eq!(level_with_a_silent_member(false).await, 3);
    assert_eq!(level_with_a_silent_member(true).await, 1);
}
