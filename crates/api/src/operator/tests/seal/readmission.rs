//! Tests for peer-assisted unseal, in which a restarted node gets the wrapping keys from another member.

use super::*;
use std::sync::Arc;
use std::time::Duration;

/// Enough time for a sealed node to request the wrapping keys from a peer.
const A_WHILE: Duration = Duration::from_secs(5);

async fn cluster() -> (Arc<FakeCluster>, TestCaller, Vec<String>) {
    FakeCluster::of(3, |config| config.readmissions_per_day = 2).opened().await
}

/// Runs a node's peer-assisted unseal loop for a while, and returns whether the node is still sealed.
async fn asks(cluster: &FakeCluster, node: usize) -> bool {
    let services = cluster.nodes[node - 1].services();
    let _ = tokio::time::timeout(A_WHILE, services.run_peer_assisted_unseal()).await;
    cluster.nodes[node - 1].is_sealed()
}

#[tokio::test(start_paused = true)]
async fn readmission_has_a_daily_limit() {
    let (cluster, admin, _) = cluster().await;
    let key = admin.key("orders").await;
    for sealed in [false, false, true] {
        cluster.nodes[2].restart();
        assert!(cluster.nodes[2].is_sealed());
        assert_eq!(asks(&cluster, 3).await, sealed);
    }
    cluster.nodes[1].restart();
    assert!(!asks(&cluster, 2).await, "each node counts by itself");
    admin.at(&cluster.nodes[1]).encrypt_bytes(&key, b"order").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn nobody_gets_keys_after_a_seal_or_from_sealed_nodes() {
    let (cluster, admin, shares) = cluster().await;
    admin.seal(seal_request()).await.unwrap();
    assert!(asks(&cluster, 3).await);
    for share in &shares[..3] {
        cluster.submit(1, share).await.unwrap();
    }
    cluster.nodes.iter().for_each(|node| node.restart());
    assert!(asks(&cluster, 3).await, "all have gone at once");
}

#[tokio::test(start_paused = true)]
async fn readmission_is_off_unless_the_configuration_says_so() {
    let (cluster, _, _) = FakeCluster::unsealed(3).await;
    cluster.nodes[2].restart();
    assert!(asks(&cluster, 3).await);
}

#[tokio::test(start_paused = true)]
async fn a_new_wrapping_key_waits_a_limited_time_for_a_node_that_may_be_readmitted() {
    for (is_enabled, is_readmitted) in [(true, true), (true, false), (false, false)] {
        let cluster = match is_enabled {
            true => FakeCluster::of(3, |config| config.readmissions_per_day = 2),
            false => FakeCluster::new(3),
        };
        let (cluster, admin, shares) = cluster.opened().await;
        admin.give(admin.start_rotation().await.unwrap(), &shares[..3]).await.unwrap();
        cluster.nodes[2].restart();
        cluster.work_for_ms(8_000).await;
        assert_eq!(cluster.seal().wrapping_generation(), if is_enabled { 1 } else { 2 });
        if is_readmitted {
            assert!(!asks(&cluster, 3).await);
        }
        cluster.work_for_ms(50_000).await;
        assert_eq!(cluster.generations(), [2]);
        assert_eq!(sealed_nodes(&cluster), [false, false, !is_readmitted]);
    }
}

/// Returns whether a restarted node can use a key although the first peer it contacts sends forged wrapping keys.
#[cfg(debug_assertions)]
async fn works_beside_a_liar() -> bool {
    let (cluster, admin, _) = cluster().await;
    let key = admin.key("orders").await;
    cluster.nodes[0].services().hand_over_foreign_keys(true);
    cluster.nodes[2].restart();
    assert!(!asks(&cluster, 3).await);
    admin.at(&cluster.nodes[2]).encrypt_bytes(&key, b"order").await.is_ok()
}

#[cfg(debug_assertions)]
#[tokio::test(start_paused = true)]
async fn one_node_with_foreign_keys_keeps_no_other_from_its_own() {
    assert!(works_beside_a_liar().await);
}

#[cfg(debug_assertions)]
#[test]
fn a_node_that_takes_any_keys_is_caught() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build().unwrap();
    let mutant = conclave_core::mutants::Mutant::AnyKeysOpen;
    let works = || runtime.block_on(works_beside_a_liar());
    assert!(!conclave_core::mutants::with(mutant, works));
}
