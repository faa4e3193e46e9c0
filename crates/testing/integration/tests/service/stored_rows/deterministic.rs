//! Searching the rows of a deterministic key through a rotation, and the warnings about such a key.

use super::{call, manage, warnings};
use crate::protocols::fixture::Node;
use conclave_api::testing::{TestCaller, fact, request_id};
use conclave_proto::v1;
use http::Request;
use serde_json::{Value, json};

const ROTATION: &str = "a search misses older rows";

async fn encrypt(node: &Node, key: &str, version: u32) -> Result<Value, String> {
    let request = json!({"key": key, "plaintext": "YW5u", "version": version});

    call(node, &node.admin, "Crypto/Encrypt", request).await
}

async fn with_keys() -> Node {
    let node = Node::new().await;
    manage(&node, "CreateKey", json!({"alias": "emails", "algorithm": "aes-256-siv"})).await;
    node.admin.key("orders").await;
    node
}

#[tokio::test]
async fn only_a_usable_version_of_a_deterministic_key_can_be_selected() {
    let node = with_keys().await;
    let stored = encrypt(&node, "emails", 0).await.unwrap();
    manage(&node, "RotateKey", json!({"key": "emails"})).await;

    assert_eq!(encrypt(&node, "emails", 1).await.unwrap(), stored);
    assert_eq!(encrypt(&node, "emails", 0).await.unwrap()["version"], 2);
    assert_eq!(encrypt(&node, "emails", 3).await.unwrap_err(), "NOT_FOUND");
    assert_eq!(encrypt(&node, "orders", 1).await.unwrap_err(), "KEY_KIND");

    let mut switch = json!({"key": "emails", "version": 1});
    manage(&node, "SetVersionEnabled", switch.clone()).await;
    assert_eq!(encrypt(&node, "emails", 1).await.unwrap_err(), "VERSION_STATE");
    switch["enabled"] = true.into();
    manage(&node, "SetVersionEnabled", switch).await;
    let minimum = json!({"key": "emails", "transit": {"minEncryptionVersion": 2}});
    manage(&node, "SetKeyPolicy", minimum).await;
    assert_eq!(encrypt(&node, "emails", 1).await.unwrap_err(), "VERSION_STATE");

    // An invalid call opens no approval request.
    node.admin.colleague("mary", "Manager").await;
    guard(&node, "orders", "Encrypt").await;
    assert_eq!(encrypt(&node, "orders", 1).await.unwrap_err(), "KEY_KIND");
}

#[tokio::test]
async fn each_change_that_breaks_a_search_warns_also_in_a_retry() {
    let node = with_keys().await;
    let expiry = conclave_service::time::timestamp(node.cluster.time().at_ms + 10_000_000_000);

    for (method, mut request, expected) in [
        ("RotateKey", json!({}), ROTATION),
        ("SetKeyPolicy", json!({"rotateEveryS": 86_400}), ROTATION),
        ("SetKeyPolicy", json!({"usageLimit": {"uses": 9}}), ROTATION),
        ("SetKeyPolicy", json!({"usageLimit": {"uses": 8}}), "no longer encrypts"),
        ("SetKeyPolicy", json!({"rotateEveryS": 0, "usageLimit": {}}), ""),
        ("SetKeyPolicy", json!({"transit": {"minEncryptionVersion": 2}}), "no longer encrypts"),
        ("SetKeyExpiry", json!({"expiresAt": expiry.to_string()}), "no longer encrypts"),
        ("SetCacheAge", json!({"maxCacheAgeS": 60}), "its local messages are not"),
        ("SetMessageFormat", json!({"messageFormat": 2}), "its local messages are not"),
    ] {
        request["key"] = "orders".into();
        assert_eq!(warnings(&manage(&node, method, request.clone()).await), "", "{request}");

        request["key"] = "emails".into();
        request["requestId"] = request_id().into();
        let warned = warnings(&manage(&node, method, request.clone()).await);
        assert!(warned.contains(expected), "{request}: {warned}");
        assert_eq!(warned.is_empty(), expected.is_empty(), "{request}");
        assert_eq!(warnings(&manage(&node, method, request).await), warned);
    }

    let scheduled = json!({"alias": "names", "algorithm": "aes-256-siv", "rotateEveryS": 86_400});
    assert!(warnings(&manage(&node, "CreateKey", scheduled).await).contains(ROTATION));
    let removed = manage(&node, "RemoveAlias", json!({"key": "names", "alias": "names"})).await;
    assert!(warnings(&removed).contains("search with that ID too"));
}

#[tokio::test]
async fn approvers_see_the_warning_before_the_rotation() {
    let node = with_keys().await;
    let mary = node.admin.colleague("mary", "Manager").await;
    guard(&node, "emails", "RotateKey").await;

    let waits = node.admin.rotate_key(TestCaller::of_key("emails")).await.unwrap_err();
    let request = v1::GetApprovalRequest { id: fact(&waits, "approval") };
    let shown = mary.get_approval(request).await.unwrap().approval.unwrap();
    assert!(shown.description.contains(ROTATION), "{}", shown.description);
}

#[tokio::test]
async fn transit_passes_the_warnings_on() {
    let node = Node::new().await;
    let send = async |method: &str, path: &str, body: Value| {
        let request = Request::builder().method(method).uri(format!("/v1/transit/{path}"));
        let request = request.header("x-vault-token", node.admin.secret());
        node.send(&node.nobody, request, &body.to_string()).await.is(200)
    };

    let settings = json!({"derived": true, "convergent_encryption": true, "auto_rotate_period": "24h",
        "exportable": true, "allow_plaintext_backup": true});
    send("PUT", "keys/emails", settings).await.has(ROTATION);
    send("PUT", "keys/emails/rotate", json!({})).await.has(ROTATION);
    send("PUT", "keys/emails/config", json!({"auto_rotate_period": "48h"})).await.has(ROTATION);
    send("PUT", "keys/emails/config", json!({"deletion_allowed": true})).await.lacks(ROTATION);

    manage(&node, "SetMessageFormat", json!({"key": "emails", "messageFormat": 2})).await;
    let backup = send("GET", "backup/emails", json!({})).await.json()["data"]["backup"].take();
    let restore = json!({"backup": backup, "force": true});
    send("PUT", "restore/emails", restore).await.has("even if its successor has the same material");
}

async fn guard(node: &Node, key: &str, action: &str) {
    let request = json!({"scope": format!("key:{key}"), "actions": [action], "approvers": 2});

    call(node, &node.admin, "Approvals/SetApprovalPolicy", request).await.unwrap();
}
