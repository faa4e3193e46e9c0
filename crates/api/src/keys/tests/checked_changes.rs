//! Tests for `CheckKeyChanges`.

use crate::testing::{FakeCluster, TestCaller, fact, reason};
use conclave_proto::v1::import_key_request::Material;
use conclave_proto::v1::{self, key_change::Request};

/// Imports a key with two versions, locks it, and asks for `Encrypt` on it.
fn changes(second_version: Vec<u8>) -> v1::CheckKeyChangesRequest {
    let first = v1::ImportKeyRequest {
        alias: "orders".into(),
        algorithm: "aes-256-gcm".into(),
        material: Some(Material::Plain((0..32).collect())),
        ..Default::default()
    };
    let material = Some(Material::Plain(second_version));
    let second = v1::ImportKeyRequest { into: "orders".into(), material, ..Default::default() };
    let lock = Request::LockKeyExport(TestCaller::of_key("orders"));
    let changes = [Request::ImportKey(first), Request::ImportKey(second), lock];
    let changes = changes.map(|it| v1::KeyChange { request: Some(it) }).into();
    v1::CheckKeyChangesRequest { changes, key: "orders".into(), actions: vec!["Encrypt".into()] }
}

#[tokio::test]
async fn a_check_gives_the_error_of_the_first_failing_change_and_changes_nothing() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let writer = admin.colleague("writer", "Writer").await;
    let (good, index) = (|| changes((128..160).collect()), cluster.index());
    admin.check_key_changes(good()).await.unwrap();
    let weak = admin.check_key_changes(changes(vec![7; 32])).await.unwrap_err();
    assert_eq!([reason(&weak), fact(&weak, "change")], ["INVALID_ARGUMENT", "1"]);
    let denied = writer.check_key_changes(good()).await.unwrap_err();
    assert_eq!([reason(&denied), fact(&denied, "change")], ["PERMISSION_DENIED", "2"]);
    assert_eq!(cluster.index(), index);

    admin.colleague("manager", "Manager").await;
    admin.guard("Encrypt").await;
    let guarded = admin.check_key_changes(good()).await.unwrap_err();
    assert_eq!(reason(&guarded), "APPROVAL_REQUIRED");
    assert!(admin.list_approvals(Default::default()).await.unwrap().approvals.is_empty());
    assert_eq!(reason(&admin.look("orders").await.unwrap_err()), "NOT_FOUND");
}
