use super::*;
use crate::testing::DAY;
use conclave_core::ids::CeremonyId;
use conclave_core::limits::{CANCELS_PER_DAY, CEREMONY_MS, RENEWAL_MS};
use conclave_core::machine::command::CustodianIntent;
use conclave_crypto::seal::handover::{HandoverPurpose, HandoverReceiverKeyPair};
use conclave_service::seal::background_steps::ObservedCeremonyProgress;
use conclave_service::seal::handover_context;
use std::sync::Arc;

/// Enough time for the nodes to finish a renewal while one member is unreachable.
pub(super) const ENOUGH_MS: u64 = 50_000;

/// Restarts all nodes and returns whether these shares unseal them.
async fn opens(cluster: &FakeCluster, shares: &[String]) -> bool {
    cluster.nodes.iter().for_each(|node| node.restart());
    for share in shares {
        cluster.submit(2, share).await.ok();
    }
    !sealed_nodes(cluster).contains(&true)
}

async fn all_decrypt(cluster: &FakeCluster, admin: &TestCaller, ciphertext: &[u8]) {
    for node in &cluster.nodes {
        assert_eq!(admin.at(node).decrypt_bytes(ciphertext).await.unwrap(), b"data");
    }
}

async fn in_use() -> (Arc<FakeCluster>, TestCaller, Vec<String>, Vec<u8>) {
    let (cluster, admin, shares) = FakeCluster::unsealed(3).await;
    let ciphertext = admin.encrypt_bytes(&admin.key("orders").await, b"data").await.unwrap();
    (cluster, admin, shares, ciphertext)
}

#[tokio::test(start_paused = true)]
async fn a_rekey_replaces_the_key_hierarchy_without_downtime() {
    let (cluster, admin, old, ciphertext) = in_use().await;
    let (before, id) = (cluster.seal(), admin.start_rekey().await.unwrap());
    assert_eq!(refused(admin.start_rotation().await), "ALREADY_EXISTS");
    assert_eq!(
        refused(TestCaller::nobody(&cluster.nodes[0]).give(id, &old[..1]).await),
        "PERMISSION_DENIED"
    );
    admin.at(&cluster.nodes[1]).give(id, &old[..2]).await.unwrap();
    let new = admin.at(&cluster.nodes[2]).give(id, &old[4..]).await.unwrap();
    assert_eq!(
        refused(cluster.sign(&old[..1], CustodianIntent::NewShare(id)).await),
        "SHARE_OLD_EPOCH"
    );
    assert_eq!(refused(cluster.sign(&new[..1], CustodianIntent::Cancel(id)).await), "SHARE_WRONG");
    cluster.sign(&new, CustodianIntent::NewShare(id)).await.unwrap();
    cluster.work_for_ms(ENOUGH_MS).await;
    let after = cluster.seal();
    assert_eq!(
        (after.epoch, after.shares(), after.threshold, cluster.generations()),
        (2, 3, 2, vec![2])
    );
    assert_ne!(after.command_key.unwrap().public, before.command_key.unwrap().public);
    all_decrypt(&cluster, &admin, &ciphertext).await;
    admin.at(&cluster.nodes[2]).key("later").await;
    assert!(!opens(&cluster, &old).await && opens(&cluster, &new[1..]).await);
    all_decrypt(&cluster, &admin, &ciphertext).await;
}

#[tokio::test(start_paused = true)]
async fn all_nodes_crash_after_each_entry_of_a_rekey() {
    for entries in 1.. {
        let (cluster, admin, old, ciphertext) = in_use().await;
        cluster.lose_quorum_after.store(cluster.index() + entries, Ordering::SeqCst);
        let id = admin.start_rekey().await.unwrap();
        let new = admin.give(id, &old[..3]).await.unwrap_or_default();
        cluster.sign(&new, CustodianIntent::NewShare(id)).await.ok();
        cluster.work_for_ms(ENOUGH_MS).await;
        if cluster.quorum.swap(true, Ordering::SeqCst) {
            assert_eq!(entries - 1, 16, "entries of a rekey");
            return;
        }
        let is_new = opens(&cluster, &new).await;
        assert_ne!(opens(&cluster, &old).await, is_new, "after {entries} entries");
        opens(&cluster, if is_new { &new } else { &old }).await;
        all_decrypt(&cluster, &admin, &ciphertext).await;
        cluster.work_for_ms(ENOUGH_MS).await;
        assert_eq!(cluster.generations(), [1 + u32::from(is_new)], "after {entries} entries");
        all_decrypt(&cluster, &admin, &ciphertext).await;
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_have_lost_the_new_key_serve_on_and_ask_for_it() {
    let (cluster, admin, old, ciphertext) = in_use().await;
    let id = admin.start_rekey().await.unwrap();
    let new = admin.give(id, &old[..3]).await.unwrap();
    assert!(opens(&cluster, &old).await);
    cluster.sign(&new, CustodianIntent::NewShare(id)).await.unwrap();
    cluster.work_for_ms(2 * ENOUGH_MS).await;
    assert_eq!(admin.alarms().await, ["renewal_stuck", "backup_missing"]);
    all_decrypt(&cluster, &admin, &ciphertext).await;
    for share in &new[..2] {
        assert!(cluster.submit(3, share).await.unwrap().accepted);
    }
    cluster.work_for_ms(ENOUGH_MS).await;
    assert_eq!((cluster.generations(), sealed_nodes(&cluster)), (vec![2], vec![false; 3]));
}

#[tokio::test(start_paused = true)]
async fn the_switch_waits_a_limited_time_for_an_unseal_in_progress() {
    for is_abandoned in [false, true] {
        let (cluster, admin, shares, _) = in_use().await;
        admin.give(admin.start_rotation().await.unwrap(), &shares[..3]).await.unwrap();
        cluster.nodes[2].restart();
        for share in &shares[..2] {
            cluster.submit(1, share).await.unwrap();
        }
        cluster.work_for_ms(8_000).await;
        assert_eq!(cluster.generations(), [1], "the old key may be on its way to the sealed node");
        if !is_abandoned {
            cluster.submit(1, &shares[2]).await.unwrap();
        }
        cluster.work_for_ms(ENOUGH_MS).await;
        assert_eq!(cluster.generations(), [2]);
        assert_eq!(sealed_nodes(&cluster), [false, false, is_abandoned]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_cut_off_comes_back_sealed() {
    let (cluster, admin, shares, ciphertext) = in_use().await;
    cluster.nodes[2].set_up(false);
    cluster.rotate_wrapping_key(&admin, &shares).await;
    cluster.nodes[2].install_newest();
    cluster.nodes[2].set_up(true);
    assert_eq!(sealed_nodes(&cluster), [false, false, true]);
    for share in &shares[2..] {
        cluster.submit(1, share).await.unwrap();
    }
    all_decrypt(&cluster, &admin, &ciphertext).await;
}

#[tokio::test(start_paused = true)]
async fn shares_that_are_dealt_again_cancelled_or_expired_never_count() {
    let (cluster, admin, old, _) = in_use().await;
    let id = admin.start_rekey().await.unwrap();
    let lost = admin.give(id, &old[..3]).await.unwrap();
    cluster.sign(&lost[..2], CustodianIntent::NewShare(id)).await.unwrap();
    let second = admin.give(id, &old[..3]).await.unwrap();
    assert_eq!(
        refused(cluster.sign(&lost[2..], CustodianIntent::NewShare(id)).await),
        "SHARE_WRONG"
    );
    cluster.sign(&second[2..], CustodianIntent::NewShare(id)).await.unwrap();
    cluster.sign(&old[..1], CustodianIntent::Cancel(id)).await.unwrap();
    let next = admin.start_rekey().await.unwrap();
    assert_eq!(refused(admin.give(id, &old[..1]).await), "NOT_FOUND", "nobody agreed to this one");
    let late = admin.give(next, &old[..3]).await.unwrap();
    cluster.work_for_ms(RENEWAL_MS + DAY).await;
    assert_eq!((cluster.seal().epoch, cluster.seal().renewal), (1, None));
    assert!(!opens(&cluster, &[lost, second, late].concat()).await && opens(&cluster, &old).await);
}

#[tokio::test]
async fn two_principals_accept_fewer_proofs_but_never_under_the_threshold() {
    let (cluster, admin, old, _) = in_use().await;
    let mary = admin.colleague("mary", "Manager").await;
    let end = |id: CeremonyId, accept_epoch| {
        admin.end_renewal(v1::EndRenewalRequest {
            request_id: request_id(),
            id: id.to_string(),
            accept_epoch,
        })
    };
    let cancel = end(admin.start_rotation().await.unwrap(), 0).await.unwrap_err();
    assert_eq!(mary.agree(&cancel).await.unwrap(), "executed");
    let id = admin.start_rekey().await.unwrap();
    let new = admin.give(id, &old[..3]).await.unwrap();
    cluster.sign(&new[..1], CustodianIntent::NewShare(id)).await.unwrap();
    assert_eq!(refused(end(id, 2).await), "TOO_EARLY");
    cluster.sign(&new[1..2], CustodianIntent::NewShare(id)).await.unwrap();
    let waits = end(id, 2).await.unwrap_err();
    assert_eq!(cluster.seal().epoch, 1);
    mary.agree(&waits).await.unwrap();
    assert!(opens(&cluster, &new).await);
}

#[tokio::test]
async fn the_thief_of_a_share_cannot_cancel_for_ever() {
    let (cluster, admin, shares, _) = in_use().await;
    let cancel = async || {
        cluster.sign(&shares[..1], CustodianIntent::Cancel(admin.start_rekey().await?)).await
    };
    for _ in 0..CANCELS_PER_DAY {
        cancel().await.unwrap();
    }
    assert_eq!(refused(cancel().await), "TOO_EARLY");
}

#[tokio::test(start_paused = true)]
async fn material_in_an_open_request_moves_too() {
    let (cluster, admin, shares, _) = in_use().await;
    let mary = admin.colleague("mary", "Manager").await;
    admin.guard("RotateKey").await;
    let waits = admin.rotate_key(TestCaller::of_key("orders")).await.unwrap_err();
    cluster.rotate_wrapping_key(&admin, &shares).await;
    admin.give(admin.start_rotation().await.unwrap(), &shares[..3]).await.unwrap();
    for node in cluster.nodes.iter().rev() {
        node.shared().ceremonies.advance(&mut ObservedCeremonyProgress::default()).await.unwrap();
    }
    assert_eq!(cluster.generations(), [2, 3]);
    assert_eq!(
        refused(mary.agree(&waits).await),
        "OUTCOME_UNKNOWN",
        "it is tried again, not failed"
    );
    cluster.work_for_ms(ENOUGH_MS).await;
    assert_eq!(mary.agree(&waits).await.unwrap(), "executed");
    all_decrypt(&cluster, &admin, &admin.encrypt_bytes("orders", b"data").await.unwrap()).await;
}

#[tokio::test]
async fn an_unseal_comes_first_and_its_shares_serve_nothing_else() {
    let (cluster, admin, shares, _) = in_use().await;
    let id = admin.start_rotation().await.unwrap();
    admin.give(id, &shares[..2]).await.unwrap();
    cluster.nodes[2].restart();
    let first = cluster.submit(1, &shares[2]).await.unwrap();
    assert!(first.have == 1 && first.restarted.contains("a different purpose"), "{first:?}");
    assert_eq!(refused(admin.give(id, &shares[..1]).await), "TOO_EARLY");
    cluster.clock.advance_ms(CEREMONY_MS);
    let status = admin.status(v1::StatusRequest::default()).await.unwrap();
    assert_eq!(status.seal.unwrap().ceremony, None, "it has expired");
    admin.give(id, &shares[..3]).await.unwrap();
}

#[tokio::test]
async fn an_excluded_share_cannot_get_in_the_way() {
    let (cluster, admin, old, _) = in_use().await;
    let start = |excluded| {
        admin.rekey(v1::RekeyRequest { request_id: request_id(), excluded, ..Default::default() })
    };
    assert_eq!(refused(start(vec![1, 2, 3]).await), "INVALID_ARGUMENT");
    let id = CeremonyId(start(vec![5]).await.unwrap().id.parse().unwrap());
    cluster.nodes[2].restart();
    cluster.submit(1, &old[4]).await.unwrap();
    admin.give(id, &old[..2]).await.unwrap();
    assert_eq!(refused(cluster.submit(1, &old[4]).await), "PERMISSION_DENIED");
    assert_eq!(refused(admin.give(id, &old[4..]).await), "PERMISSION_DENIED");
    assert_eq!(
        refused(cluster.sign(&old[4..], CustodianIntent::Cancel(id)).await),
        "PERMISSION_DENIED"
    );
    assert_eq!(admin.give(id, &old[2..3]).await.unwrap().len(), 5);
}

#[tokio::test(start_paused = true)]
async fn the_new_key_waits_for_a_majority_and_is_for_unsealed_members_only() {
    let (cluster, admin, shares, _) = in_use().await;
    let id = admin.start_rotation().await.unwrap();
    admin.give(id, &shares[..3]).await.unwrap();
    cluster.nodes[1..].iter().for_each(|node| node.set_up(false));
    cluster.work_for_ms(ENOUGH_MS).await;
    assert_eq!(cluster.generations(), [1]);
    let (seal, thief, member) =
        (cluster.seal(), cluster.nodes[2].shared().ceremonies, cluster.nodes[2].member_id());
    let context = handover_context(
        HandoverPurpose::NextWrappingKey,
        seal.keyspace,
        id,
        member,
        seal.generation,
    );
    let offer = HandoverReceiverKeyPair::generate(&*thief.entropy).offer(&thief.node_key, &context);
    let given = cluster.nodes[0].shared().ceremonies.give_next_key(member, &offer, &[0; 64]).await;
    assert_eq!(given.unwrap_err().reason(), Some(Reason::Sealed));
}
