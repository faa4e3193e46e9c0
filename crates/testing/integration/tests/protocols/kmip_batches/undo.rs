//! The batch option Undo. `tests/programs/test_kmip_dual_control.py` has it under dual control.

use super::*;
use Operation::{Activate, Destroy, Get};
use std::sync::atomic::Ordering;

const UNDO: &str = "enum:3";

/// Returns a Get in a format that no key here has.
fn failing_get() -> Value {
    batch_item(Get, json!({"KeyFormatType": "enum:19"}))
}

async fn log_index(client: &Client) -> u64 {
    client.node.admin.list_keys(v1::ListKeysRequest::default()).await.unwrap().log_index
}

#[tokio::test]
async fn undo_runs_reads_creations_and_any_last_item() {
    let client = Client::with_role("Manager").await;
    let xts = [create(&[named("data")]), bare(Get), create(&[named("tweak")]), bare(Get)];
    let created = client.batch(UNDO, &xts).await;
    assert_eq!(outcomes(&created), "ok ok ok ok", "{created:?}");
    assert_ne!(
        created[1]["ResponsePayload"]["SymmetricKey"],
        created[3]["ResponsePayload"]["SymmetricKey"]
    );

    let reads = [locate(&[named("data")]), bare(Get), locate(&[named("tweak")]), bare(Get)];
    let read = client.batch(UNDO, &reads).await;
    assert_eq!([&read[1], &read[3]], [&created[1], &created[3]]);

    let missing = client.batch(UNDO, &[locate(&[named("missing")]), bare(Get)]).await;
    assert_eq!(outcomes(&missing), "undone not-found");

    client.batch(UNDO, &[locate(&[named("tweak")]), bare(Destroy)]).await;
    assert_eq!(client.run(locate(&[])).await, created[0]["ResponsePayload"]["UniqueIdentifier"]);
}

#[tokio::test]
async fn a_failure_destroys_only_the_new_objects_and_frees_their_names() {
    let client = Client::with_role("Manager").await;
    let old = client.run(create(&[named("old")])).await;
    let pair = json!({"CommonTemplateAttribute": template(kmip_client::RSA, 2_048)});
    let items = [
        create(&[named("data")]),
        bare(Activate),
        bare(Get),
        batch_item(Operation::CreateKeyPair, pair),
        locate(&[named("old")]),
        failing_get(),
        create(&[named("never")]),
    ];

    let results = client.batch(UNDO, &items).await;
    assert_eq!(outcomes(&results), "undone undone undone undone undone unsupported", "{results:?}");
    assert!(results.iter().all(|result| result["ResponsePayload"].is_null()));
    assert_eq!(client.run(locate(&[])).await, old);
    assert_eq!(outcomes(&client.batch(UNDO, &items[..3]).await), "ok ok ok");
}

#[tokio::test]
async fn a_batch_that_cannot_be_undone_is_refused_before_any_change() {
    let client = Client::with_role("Manager").await;
    let old = client.run(create(&[named("old")])).await;
    let on_old = |operation| batch_item(operation, json!({"UniqueIdentifier": old}));
    let before = log_index(&client).await;

    for (middle, expected) in [
        (vec![on_old(Activate)], "unsupported"),
        (vec![on_old(Destroy)], "unsupported"),
        (vec![on_old(Operation::ReKey)], "unsupported"),
        (vec![locate(&[named("old")]), bare(Activate)], "unsupported"),
        (vec![create(&[named("old")])], "undone invalid"),
        (vec![create(&[named("new")])], "undone invalid"),
    ] {
        let items = [vec![create(&[named("new")])], middle, vec![bare(Get)]].concat();
        assert_eq!(outcomes(&client.batch(UNDO, &items).await), expected, "{items:?}");
        assert_eq!(log_index(&client).await, before, "{items:?}");
    }

    client.node.admin.colleague("mary", "Administrator").await;
    client.node.admin.bind("Manager", "mary").await.unwrap();
    client.node.admin.guard("DeleteKey").await;
    for client in [client, Client::with_role("Writer").await] {
        let before = log_index(&client).await;
        assert_eq!(outcomes(&client.batch(UNDO, &[create(&[]), bare(Get)]).await), "unsupported");
        assert_eq!(log_index(&client).await, before);
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_during_a_batch_names_the_object_that_remains() {
    let client = Client::with_role("Manager").await;
    let cluster = client.node.cluster.clone();
    let outage = async move { cluster.quorum.store(false, Ordering::SeqCst) };
    *client.node.cluster.after_next_commit.lock() = Some(Box::pin(outage));

    let results = client.batch(UNDO, &[create(&[]), bare(Get)]).await;
    assert_eq!(outcomes(&results), "failed failed");

    client.node.cluster.quorum.store(true, Ordering::SeqCst);
    let remaining = client.run(locate(&[])).await;
    assert!(
        results[0]["ResultMessage"].to_string().contains(remaining.as_str().unwrap()),
        "{results:?}"
    );
}
