//! A node that is out of service sends its clients away, and one that waits for an election holds their requests.

use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::{FakeCluster, FakeNode};
use http::Request;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_500);
const LONG: Duration = Duration::from_secs(30);

/// Starts a node's monitor, and returns how often it has closed the node's connections.
fn monitor(node: &FakeNode) -> impl Fn() -> usize + use<> {
    let closings = Arc::new(AtomicUsize::new(0));
    let counter = closings.clone();
    let health = node.shared().watch;
    tokio::spawn(async move {
        let close = || {
            counter.fetch_add(1, SeqCst);
        };
        health.monitor_outages(ELECTION_TIMEOUT, &close).await
    });
    move || closings.load(SeqCst)
}

async fn first_of(count: u32) -> Node {
    let (cluster, admin, _) = FakeCluster::unsealed(count).await;
    let node = Node::of(cluster, admin, &[]);
    encrypt(&node).await.is(200);
    node
}

async fn encrypt(node: &Node) -> Reply {
    let request =
        Request::put("/v1/transit/encrypt/orders").header("x-vault-token", node.admin.secret());
    node.send(&node.nobody, request, r#"{"plaintext": "eA=="}"#).await
}

fn set_connected(cluster: &FakeCluster, is_connected: bool) {
    cluster.quorum.store(is_connected, SeqCst);
    for peer in &cluster.nodes[1..] {
        peer.set_up(is_connected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_stops_holding_requests_and_closes_connections_once_per_outage() {
    let node = first_of(3).await;
    let closings = monitor(&node.cluster.nodes[0]);

    for outage in 1..=2 {
        set_connected(&node.cluster, false);
        let begun = Instant::now();
        encrypt(&node).await.is(503);
        assert!(begun.elapsed() < Duration::from_secs(2), "{:?}", begun.elapsed());
        sleep(LONG).await;
        assert_eq!(closings(), outage);

        set_connected(&node.cluster, true);
        encrypt(&node).await.is(200);
        sleep(LONG).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_election_closes_nothing_and_a_healthy_node_is_not_checked() {
    let node = first_of(3).await;
    let own = &node.cluster.nodes[0];
    let closings = monitor(own);

    node.cluster.nodes[2].set_up(false);
    node.start_election();
    encrypt(&node).await.is(200);
    sleep(LONG).await;
    assert_eq!(closings(), 0);

    let barriers = own.barriers.load(SeqCst);
    sleep(LONG).await;
    assert_eq!(own.barriers.load(SeqCst), barriers);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_the_others_leave_behind_goes_out_of_service_after_two_election_timeouts() {
    let cluster = first_of(3).await.cluster;
    let follower = &cluster.nodes[1];
    let closings = monitor(follower);

    cluster.quorum.store(false, SeqCst);
    follower.services().readiness().await.unwrap_err();
    sleep(ELECTION_TIMEOUT).await;
    assert_eq!(closings(), 0);
    sleep(2 * ELECTION_TIMEOUT).await;
    assert_eq!(closings(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_blocked_audit_log_closes_connections_if_there_is_another_node() {
    for (count, expected) in [(1, 0), (3, 1)] {
        let cluster = first_of(count).await.cluster;
        let own = &cluster.nodes[0];
        let closings = monitor(own);

        own.journal.set_blocked(true);
        own.services().readiness().await.unwrap_err();
        sleep(LONG).await;
        assert_eq!(closings(), expected);
        own.journal.set_blocked(false);
        sleep(LONG).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_sealed_node_keeps_the_connections_of_custodians() {
    let (cluster, init) = FakeCluster::initialized(3).await;
    let own = &cluster.nodes[0];
    let closings = monitor(own);

    set_connected(&cluster, false);
    let admin = conclave_api::testing::TestCaller::with_token(own, &init.admin_token);
    admin.list_issuers(conclave_proto::v1::ListIssuersRequest {}).await.unwrap_err();
    sleep(LONG).await;
    assert!(own.shared().ctx.availability.is_out_of_service());
    assert_eq!(closings(), 0);
}
