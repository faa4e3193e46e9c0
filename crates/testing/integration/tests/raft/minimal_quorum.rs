//! Tests that five voters regain their quorum when it depends on voters that need a snapshot.

use crate::raft::test_cluster::{RaftTestCluster, TestMember, barrier, digests, propose};
use crate::raft::{is_leader, wait_until};
use conclave_core::ports::replica::Replica;
use conclave_storage::LogFile;
use conclave_testkit::{FatalErrorRecorder, SMALL_LOG, SimDisk, TaskSpawner};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Number of proposals, far more than the log retains.
const MANY: u128 = 400;

/// Five voters, of which only the leader and two others have the newest entries. Only the leader is still connected.
struct SplitCluster {
    world: RaftTestCluster,
    members: BTreeMap<u32, TestMember>,
    leader: u32,
    /// They have the last entry, but do not know that it is committed.
    current: [u32; 2],
    /// They need a snapshot.
    lagging: [u32; 2],
}

impl SplitCluster {
    async fn begin() -> SplitCluster {
        let mut world = RaftTestCluster::new(5);
        world.log_kept = 48;
        let mut members: BTreeMap<_, _> = (1..).zip(world.form().await).collect();
        let leader = (1..=5).find(|id| is_leader(&members[id])).unwrap();
        let after_leader = |step| (leader + step - 1) % 5 + 1;
        let (current, lagging) = ([1, 2].map(after_leader), [3, 4].map(after_leader));

        lagging.into_iter().for_each(|id| world.cut(id, true));
        for number in 0..MANY {
            propose(&members[&leader].node, number).await.unwrap();
        }
        wait_until(|| purged_index(&members[&leader].disk) > MANY as u64 / 2).await;

        propose(&members[&leader].node, MANY).await.unwrap();
        let cluster = members[&leader].node.report(None, Duration::ZERO).await.cluster_id;
        let disks = current.map(|id| (id, world.kill(id, members.remove(&id).unwrap(), 0)));
        for (id, disk) in disks {
            world.cut(id, true);
            members.insert(id, world.start(id, disk, cluster).await);
        }
        SplitCluster { world, members, leader, current, lagging }
    }

    /// Stops the leader in an orderly way, so that its state keeps the last entry, and starts it again.
    async fn restart_leader(&mut self) {
        let member = self.members.remove(&self.leader).unwrap();
        let cluster = member.node.report(None, Duration::ZERO).await.cluster_id;
        member.node.shutdown().await.unwrap();

        let disk = self.world.kill(self.leader, member, 1);
        self.members.insert(self.leader, self.world.start(self.leader, disk, cluster).await);
    }

    fn reconnect(&self, ids: &[u32]) {
        ids.iter().for_each(|id| self.world.cut(*id, false));
    }

    /// Asserts that the leader and `others` commit a change through each of them, and have the same state.
    async fn assert_quorum_with(mut self, others: &[u32]) {
        let ids = others.iter().chain([&self.leader]);
        let quorum: Vec<_> = ids.map(|id| self.members.remove(id).unwrap()).collect();
        for (number, member) in (MANY + 1..).zip(&quorum) {
            barrier(&member.node).await;
            propose(&member.node, number).await.unwrap();
        }

        let all = digests(&quorum).await;
        assert!(all.iter().all(|digest| *digest == all[0]), "{all:?}");
        assert!(self.world.snapshots() >= 2);
    }
}

fn purged_index(disk: &SimDisk) -> u64 {
    let fatal = FatalErrorRecorder::default().hook();
    let log = LogFile::open(Arc::new(disk.copy()), &TaskSpawner, fatal, SMALL_LOG).unwrap();
    log.purged_index().unwrap_or(0)
}

/// No voter that could confirm the snapshot's last entry is left.
#[tokio::test(start_paused = true)]
async fn the_leader_and_two_lagging_voters_are_a_quorum() {
    for restarts in [false, true] {
        let mut cluster = SplitCluster::begin().await;
        if restarts {
            cluster.restart_leader().await;
        }

        let lagging = cluster.lagging;
        cluster.reconnect(&lagging);
        cluster.assert_quorum_with(&lagging).await;
    }
}

/// The one voter that has the snapshot's last entry can learn only from the leader that it is committed.
#[tokio::test(start_paused = true)]
async fn a_restarted_leader_sends_its_commit_index_without_a_quorum() {
    let mut cluster = SplitCluster::begin().await;
    let ([current, _], [first, second]) = (cluster.current, cluster.lagging);
    cluster.restart_leader().await;

    let gate = cluster.world.gate_snapshots();
    cluster.reconnect(&[first, second]);
    wait_until(|| cluster.world.snapshots() > 0).await;
    let last = cluster.world.sent_snapshot().unwrap().head.meta.last_log_id.unwrap().index;
    let report = cluster.members[&current].node.report(None, Duration::ZERO).await;
    assert!((1..last).contains(&report.commit_index), "{last}: {report:?}");

    cluster.reconnect(&[current]);
    drop(gate);

    cluster.assert_quorum_with(&[current, first, second]).await;
}
