//! The items of a batch share their checks, but get the results that separate calls would.

use crate::testing::{FakeCluster, TestCaller, request_id};
use conclave_proto::v1;
use std::num::NonZeroU32;

/// Encrypts under each key in one batch. Returns the key's ID or the reason of the refusal for each.
async fn outcomes(caller: &TestCaller, keys: &[&str]) -> Vec<String> {
    let item = |key: &&str| v1::EncryptRequest { key: (*key).to_owned(), ..Default::default() };
    let request = v1::BatchEncryptRequest { items: keys.iter().map(item).collect() };
    let outcome = |item: v1::EncryptResult| match item.result.unwrap() {
        v1::encrypt_result::Result::Done(answer) => answer.key_id,
        v1::encrypt_result::Result::Refused(refusal) => refusal.reason,
    };
    caller.batch_encrypt(request).await.unwrap().results.into_iter().map(outcome).collect()
}

#[tokio::test]
async fn a_right_to_one_key_does_not_extend_to_the_next() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let (own, other) = (admin.key("own").await, admin.key("other").await);
    let ann = admin.colleague_in("key:own", "ann", "Writer").await;
    let alone = outcomes(&ann, &["other"]).await.remove(0);
    assert_ne!(alone, other);
    cluster.nodes[0].journal.take();
    let keys = ["own", "other", "own", &other, &own];
    assert_eq!(outcomes(&ann, &keys).await, [&own, &alone, &own, &alone, &own].map(String::as_str));
    let records = cluster.nodes[0].journal.take();
    assert_eq!(records.len(), keys.len());
    assert!(
        records
            .iter()
            .all(|it| (it.principal, it.index) == (records[0].principal, cluster.index()))
    );

    admin.disable_key(TestCaller::of_key("own")).await.unwrap();
    assert_eq!(outcomes(&ann, &["own", "own"]).await, ["KEY_STATE"; 2]);
}

#[tokio::test]
async fn the_items_beyond_a_quota_leave_one_record_and_spare_other_instances() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let key = admin.key("orders").await;
    let quota = v1::SetQuotaRequest {
        request_id: request_id(),
        instance: "default".to_owned(),
        calls_per_second: Some(3),
        keys: None,
    };
    admin.set_quota(quota).await.unwrap();
    admin.instance("free", v1::PolicyChange::default()).await;
    let other = admin.key("free/orders").await;
    cluster.nodes[0].journal.take();

    let keys = [vec!["orders"; 100], vec!["free/orders"]].concat();
    let expected = [vec![key.as_str(); 3], vec!["RATE_LIMITED"; 97], vec![&other]].concat();
    assert_eq!(outcomes(&admin, &keys).await, expected);
    assert_eq!(cluster.nodes[0].journal.take().len(), 5);
}

#[tokio::test]
async fn each_item_counts_once_against_the_limits_of_its_caller() {
    let limited = [
        FakeCluster::of(1, |config| config.calls_per_principal = NonZeroU32::new(20)),
        FakeCluster::of(1, |config| config.calls_per_source = NonZeroU32::new(20)),
    ];
    for cluster in limited {
        let (cluster, admin, _) = cluster.opened().await;
        let key = admin.key("orders").await;
        cluster.clock.advance_ms(1_000);
        let expected = [vec![key.as_str(); 20], vec!["RATE_LIMITED"; 2]].concat();
        assert_eq!(outcomes(&admin, &["orders"; 22]).await, expected);
    }
}

#[tokio::test]
async fn a_long_list_leaves_a_debt_in_the_quota() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    for number in 0..130 {
        admin.key(&format!("key-{number}")).await;
    }
    let quota = v1::SetQuotaRequest {
        instance: "default".to_owned(),
        calls_per_second: Some(3),
        ..Default::default()
    };
    admin.set_quota(quota).await.unwrap();

    let search = v1::ListKeysRequest { text: "nowhere".to_owned(), ..Default::default() };
    admin.list_keys(search).await.unwrap();
    assert_eq!(outcomes(&admin, &["key-0"]).await, ["RATE_LIMITED"]);
    cluster.clock.advance_ms(1_000);
    assert_ne!(outcomes(&admin, &["key-0"]).await, ["RATE_LIMITED"]);
}
