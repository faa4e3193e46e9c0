//! Requests that a client repeats under an approval policy.

use super::*;
use crate::protocols::wrapping::{PUBLIC_KEY, import_params, material, wrap};

#[tokio::test]
async fn under_a_policy_on_creation_the_wrapping_key_is_free_and_the_import_waits_once() {
    let api = Api::new().await;
    let mary = api.0.admin.colleague("mary", "Manager").await;
    api.0.admin.guard("CreateKey").await;
    import_params(&api.0).await;

    let wrapping_key = api.data("GET transit/wrapping_key", Value::Null).await;
    let wrapping_key = wrapping_key["public_key"].as_str().unwrap();
    for _ in 0..2 {
        let body = json!({"ciphertext": wrap(wrapping_key, &material(32))});
        api.send("PUT transit/keys/cards/import", body).await.is(403).has("APPROVAL_REQUIRED");
    }
    api.approve_as(&mary).await;
    api.data("GET transit/keys/cards", Value::Null).await;

    let pem = format!("-----BEGIN PUBLIC KEY-----\n{PUBLIC_KEY}\n-----END PUBLIC KEY-----\n");
    for _ in 0..2 {
        let body = json!({"type": "ed25519", "public_key": pem});
        api.send("PUT transit/keys/partner/import", body).await.is(403).has("APPROVAL_REQUIRED");
    }
    assert_eq!(mary.list_approvals(Default::default()).await.unwrap().approvals.len(), 2);
}

#[tokio::test]
async fn only_its_requester_can_repeat_an_approved_mount() {
    const MOUNT: &str = "PUT sys/mounts/shop";
    let api = Api::new().await;
    let mary = api.0.admin.colleague("mary", "Manager").await;
    api.0.admin.guard("CreateInstance").await;
    let body = |description: &str| json!({"type": "transit", "description": description});

    api.send(MOUNT, body("Shop")).await.is(403);
    api.approve_as(&mary).await;

    api.send(MOUNT, body("Shop")).await.is(204);
    api.send(MOUNT, body("Other")).await.is(400).has("already in use");
    api.send_as(&mary, MOUNT, body("Shop")).await.is(400).has("already in use");
}

#[tokio::test]
async fn a_repeated_restore_names_the_waiting_one_and_imports_no_further_key() {
    let api = Api::new().await;
    let mary = api.0.admin.colleague("mary", "Manager").await;
    let settings = json!({"exportable": true, "allow_plaintext_backup": true});
    api.data("PUT transit/keys/cards", settings).await;
    let mut restore = api.data("GET transit/backup/cards", Value::Null).await;
    restore["force"] = true.into();
    api.0.admin.guard("DeleteKey").await;

    api.send("PUT transit/restore", restore.clone()).await.is(403);
    let repeated = api.send("PUT transit/restore", restore).await.is(403);

    assert_eq!(mary.list_keys(Default::default()).await.unwrap().keys.len(), 2);
    repeated.has(&api.approve_as(&mary).await);
}
