//! A node with a join token joins only the token's cluster, and takes no part in forming one.

use crate::raft::test_cluster::{PATIENCE, RaftTestCluster, TestMember};
use conclave_core::ports::replica::Replica;
use conclave_raft::transport::messages::JoinSecret;
use conclave_testkit::SimDisk;
use uuid::Uuid;

/// Checks that the member has no cluster, and returns what it says about that.
async fn waits_because(member: &TestMember) -> String {
    assert_eq!(member.node.report(None, PATIENCE).await.cluster_id, None);
    member.node.join_wait().expect("the node explains why it waits").text
}

#[tokio::test(start_paused = true)]
async fn initial_members_form_no_cluster_if_any_has_a_join_token() {
    let layouts: [&[bool]; 4] = [&[true], &[true, true], &[true, false], &[false, true]];
    // A token of release 0.2.0 names no cluster.
    for named in [None, Some(Uuid::max())] {
        for has_token in layouts {
            let mut cluster = RaftTestCluster::new(has_token.len() as u32);
            let mut members = Vec::new();
            for (id, has_token) in (1..).zip(has_token) {
                cluster.join_secret = has_token.then_some(JoinSecret([7; 32]));
                cluster.join_cluster = named.filter(|_| *has_token);
                members.push(cluster.start(id, SimDisk::default(), None).await);
            }

            tokio::time::sleep(PATIENCE / 6).await;

            for (member, has_token) in members.iter().zip(has_token) {
                let expected = if *has_token { "cannot join" } else { "cannot form a new cluster" };
                let text = waits_because(member).await;
                assert!(text.contains(expected), "{text}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_ignores_a_cluster_that_its_token_does_not_name() {
    let mut cluster = RaftTestCluster::new(3);
    let _members = cluster.form().await;

    cluster.join_secret = Some(JoinSecret([7; 32]));
    cluster.join_cluster = Some(Uuid::max());
    let replacement = cluster.start_as(3, 9, SimDisk::default(), None).await;
    tokio::time::sleep(PATIENCE / 6).await;

    let text = waits_because(&replacement).await;
    assert!(
        text.ends_with("node 1 belongs to another cluster, node 2 belongs to another cluster"),
        "{text}"
    );
}
