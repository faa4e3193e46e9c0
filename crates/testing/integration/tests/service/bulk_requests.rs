//! Tests of the calls and the background job for approval requests on many keys.

use conclave_api::testing::{FakeCluster, TestCaller, reason, request_id};
use conclave_core::limits::KEYS_PER_BATCH;
use conclave_proto::v1;
use conclave_service::approvals::bulk_runner::BulkRunner;

fn request(change: &str, keys: &[String]) -> v1::RequestKeyChangesRequest {
    v1::RequestKeyChangesRequest {
        request_id: request_id(),
        change: change.into(),
        keys: keys.join(","),
        dry_run: false,
    }
}

async fn create_keys(admin: &TestCaller, ring: &str, count: usize) -> Vec<String> {
    admin.ring(ring).await;
    let mut keys = Vec::new();
    for number in 0..count {
        keys.push(admin.key_in(ring, &format!("{ring}-{number}")).await);
    }
    keys.sort();
    keys
}

async fn approve(approver: &TestCaller, id: &str) {
    approver.approve(v1::ApproveRequest { id: id.into(), ..Default::default() }).await.unwrap();
}

/// Lets one node propose one batch.
async fn advance(cluster: &FakeCluster, node: usize) -> bool {
    BulkRunner(cluster.nodes[node].shared().rotations()).advance_all().await
}

#[tokio::test(start_paused = true)]
async fn any_node_continues_a_rotation_after_a_seal_and_a_new_wrapping_key() {
    let (cluster, admin, shares) = FakeCluster::unsealed(3).await;
    let mary = admin.colleague("mary", "Manager").await;
    let keys = create_keys(&admin, "shop", 2 * KEYS_PER_BATCH + 1).await;
    admin.guard("RotateKey").await;
    let first = request("rotate", &keys);
    let opened = admin.request_key_changes(first.clone()).await.unwrap().requests;
    approve(&mary, &opened[0].approval_id).await;

    assert!(advance(&cluster, 0).await);
    assert_eq!(admin.request_key_changes(request("rotate", &keys)).await.unwrap().requests, opened);
    admin.seal(v1::SealRequest::default()).await.unwrap();
    assert!(!advance(&cluster, 1).await);

    for share in &shares[..3] {
        cluster.submit(1, share).await.unwrap();
    }
    assert!(advance(&cluster, 1).await);
    cluster.rotate_wrapping_key(&admin, &shares).await;
    assert!(advance(&cluster, 2).await);
    assert!(!advance(&cluster, 0).await);

    for key in &keys {
        assert_eq!(admin.look(key).await.unwrap().primary_version, 2);
        admin.encrypt_bytes(key, b"data").await.unwrap();
    }
    let retried = admin.request_key_changes(first).await.unwrap();
    assert_eq!((retried.replayed, retried.requests), (true, opened));
}

#[tokio::test(start_paused = true)]
async fn a_request_has_only_guarded_keys_within_the_roles_of_its_people() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.colleague("mary", "Manager").await;
    let shop = create_keys(&admin, "shop", 2).await;
    let bank = create_keys(&admin, "bank", 2).await;
    let all = [&shop[..], &bank].concat();
    let ann = admin.colleague_in("ring:shop", "ann", "Manager").await;
    let bob = admin.colleague_in("ring:shop", "bob", "Manager").await;
    admin.bind_in("ring:bank", "Manager", "bob").await.unwrap();

    let unguarded = admin.request_key_changes(request("disable", &all)).await.unwrap();
    assert_eq!((unguarded.requests.len(), unguarded.unrequested_key_ids.len()), (0, 0));
    admin.guard("DisableKey").await;
    let two_rings = bob.request_key_changes(request("disable", &all)).await.unwrap();
    assert_eq!((two_rings.requests.len(), two_rings.unrequested_key_ids.len()), (0, 4));

    let of_bank =
        bob.request_key_changes(request("disable", &bank)).await.unwrap().requests.remove(0);
    let page =
        |cursor| v1::ListApprovalKeysRequest { id: of_bank.approval_id.clone(), limit: 1, cursor };
    assert_eq!(
        reason(&ann.list_approval_keys(page(String::new())).await.unwrap_err()),
        "NOT_FOUND"
    );
    let first = bob.list_approval_keys(page(String::new())).await.unwrap();
    let last = bob.list_approval_keys(page(first.next_cursor)).await.unwrap();
    assert_eq!(
        [&first.keys[0].id, &last.keys[0].id, &last.next_cursor],
        [&bank[0], &bank[1], &String::new()]
    );

    let of_shop =
        ann.request_key_changes(request("disable", &all)).await.unwrap().requests.remove(0);
    assert_eq!(of_shop.key_ids, shop);
    approve(&bob, &of_shop.approval_id).await;
    assert!(advance(&cluster, 0).await);
    assert_eq!(admin.look(&shop[1]).await.unwrap().state(), v1::KeyState::Disabled);
}

#[tokio::test(start_paused = true)]
async fn a_purged_key_leaves_only_its_id_in_the_list() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let policy =
        v1::PolicyChange { grace_s: Some(0), purge_floor_s: Some(0), ..Default::default() };
    admin.instance("brief", policy).await;
    let admin = admin.in_instance("brief");
    let mary = admin.colleague("mary", "Manager").await;
    let purger = admin.colleague("paul", "KeyPurge").await;
    let keys = create_keys(&admin, "shop", 2).await;
    admin.guard("DisableKey").await;
    let id = admin
        .request_key_changes(request("disable", &keys))
        .await
        .unwrap()
        .requests
        .remove(0)
        .approval_id;
    approve(&mary, &id).await;
    assert!(advance(&cluster, 0).await);

    admin.delete(&keys[0], false).await.unwrap();
    purger.purge_key(TestCaller::of_key(&keys[0])).await.unwrap();

    let listed = admin
        .list_approval_keys(v1::ListApprovalKeysRequest { id, ..Default::default() })
        .await
        .unwrap();
    assert_eq!(
        listed.keys[0],
        v1::ApprovalKey { id: keys[0].clone(), result: "purged".into(), ..Default::default() }
    );
    assert_eq!(listed.keys[1].result, "changed");
}
