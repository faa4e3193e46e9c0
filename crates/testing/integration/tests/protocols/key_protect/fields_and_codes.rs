//! The values that Key Protect accepts, and its error codes.

use super::*;

#[tokio::test]
async fn an_empty_list_has_resources() {
    let api = Api::new().await;
    for path in ["keys", "keys/registrations", "key_rings?offset=1"] {
        assert_eq!(
            api.call(&format!("GET {path}")).await.is(200).json()["resources"],
            json!([]),
            "{path}"
        );
    }
}

#[tokio::test]
async fn the_largest_valid_fields_read_back() {
    let api = Api::new().await;
    for letter in ["x", "ü", "🔑"] {
        let tags: Vec<_> = (0..30).map(|n| format!("{n:02}{}", letter.repeat(28))).collect();
        let description = letter.repeat(8_192);
        let id = api.create(json!({"name": "n".repeat(90), "extractable": false, "description": description, "tags": tags})).await;
        let key = api.key(&id).await;
        assert_eq!((&key["tags"], &key["description"]), (&json!(tags), &json!(description)));
        let aad = [letter.repeat(255)];
        let ciphertext =
            api.act(&id, "wrap", json!({"aad": aad})).await.is(200).json()["ciphertext"].take();
        api.act(&id, "unwrap", json!({"ciphertext": ciphertext, "aad": aad})).await.is(200);
        fails(
            api.act(&id, "wrap", json!({"aad": [letter.repeat(256)]})).await,
            400,
            "INVALID_FIELD_ERR",
        );
    }
    fails(
        api.send("POST keys", one(json!({"name": "key", "tags": ["a,b"]}))).await,
        400,
        "INVALID_FIELD_ERR",
    );
    let payload = "AAAA".repeat(2_500);
    assert_eq!(
        api.key(&api.create(json!({"name": "big", "payload": payload})).await).await["payload"],
        payload
    );
    let networks: Vec<_> = (0..1_000).map(|n| format!("10.{}.{}.0/24", n / 256, n % 256)).collect();
    api.set_instance_policy(
        "allowedIP",
        json!({"enabled": true, "attributes": {"allowed_ip": networks}}),
    )
    .await
    .is(204);
}

#[tokio::test]
async fn key_rings_have_their_own_names_and_codes() {
    let api = Api::new().await;
    for ring in ["keyRing42", "a_b", &"R".repeat(100)] {
        api.call(&format!("POST key_rings/{ring}")).await.is(201);
    }
    let key = || one(json!({"name": "root", "aliases": ["root"]}));
    fails(api.in_ring("keyring42", "POST keys", key()).await, 404, "KEY_RING_NOT_FOUND_ERR");
    api.in_ring("keyRing42", "POST keys", key()).await.is(201);
    fails(api.in_ring("a_b", "GET keys/root", Value::Null).await, 404, "KEY_NOT_FOUND_ERR");
    for line in ["GET keys", "GET keys/root"] {
        fails(api.in_ring("missing", line, Value::Null).await, 404, "KEY_RING_NOT_FOUND_ERR");
    }
    fails(
        api.send("PATCH keys/root", json!({"keyRingID": "missing"})).await,
        404,
        "KEY_RING_NOT_FOUND_ERR",
    );
    for (line, status, code) in [
        ("POST key_rings/keyRing42", 409, "KEY_RING_NOT_UNIQUE_ERR"),
        ("POST key_rings/x", 400, "INVALID_FIELD_ERR"),
        ("DELETE key_rings/missing", 404, "KEY_RING_NOT_FOUND_ERR"),
        ("DELETE key_rings/default", 400, "KEY_RING_RESERVED_ERR"),
        ("DELETE key_rings/keyRing42?force=true", 409, "KEY_RING_NOT_EMPTY_ERR"),
    ] {
        fails(api.call(line).await, status, code);
    }
    api.call("DELETE keys/root").await.is(204);
    api.call("DELETE key_rings/keyRing42?force=true").await.is(204);
    assert_eq!(api.key("root").await["keyRingID"], "default");
}

#[tokio::test]
async fn sync_is_possible_an_hour_after_the_last_notification() {
    let api = Api::new().await;
    let id = api.root_key("root").await;
    for line in [
        "POST keys/{}/actions/sync",
        "POST keys/{}/actions/rotate",
        "POST keys/{}/actions/disable",
        "DELETE keys/{}",
    ] {
        api.call(&line.replace("{}", &id)).await.is(204);
        api.0.cluster.clock.advance_ms(HOUR - 1_000);
        fails(api.act(&id, "sync", Value::Null).await, 409, "REQ_TOO_EARLY_ERR");
        api.0.cluster.clock.advance_ms(HOUR);
        api.act(&id, "sync", Value::Null).await.is(204);
        api.0.cluster.clock.advance_ms(2 * HOUR);
    }
}

#[tokio::test]
async fn the_remaining_errors_have_their_codes() {
    let api = Api::new().await;
    let aliases: Vec<_> = (2..=50).map(|it| format!("a{it}")).chain(["root".into()]).collect();
    api.create(json!({"name": "root", "extractable": false, "aliases": aliases})).await;
    let wrapped = |iv| {
        one(
            json!({"name": "own", "extractable": false, "payload": MATERIAL, "encryptedNonce": MATERIAL, "iv": iv}),
        )
    };
    for (line, body, status, code) in [
        ("POST keys/root/aliases/a51", Value::Null, 409, "KEY_ALIAS_QUOTA_ERR"),
        ("POST keys", wrapped("AAAA"), 400, "INCORRECT_NONCE_IV_ERR"),
        ("POST keys", wrapped("AAAAAAAAAAAAAAAA"), 409, "IMPORT_TOKEN_EXPIRED_ERR"),
        ("POST keys", Value::Null, 400, "NO_BODY_ERR"),
        ("POST import_token", json!({"maxAllowedRetrievals": 0}), 400, "INVALID_FIELD_ERR"),
        ("POST keys/root/registrations/crn%3Av1", Value::Null, 403, "SERVICE_ONLY_ERR"),
    ] {
        fails(api.send(line, body).await, status, code);
    }
    let short = one(json!({"name": "own", "extractable": false, "payload": PLAINTEXT}));
    assert_eq!(
        fails(api.send("POST keys", short).await, 400, "INVALID_FIELD_ERR")["target"]["name"],
        "payload"
    );
    let request = Request::get("/api/v2/keys").header("bluemix-instance", "missing");
    api.0.send(&api.0.admin, request, "").await.is(401);
}
