//! Parameters and fields in which Vault's behavior is easy to miss. The expected values are those of Vault 2.0.1.

use super::*;

#[tokio::test]
async fn null_is_an_empty_input_except_in_a_batch() {
    let api = Api::new().await;
    let encrypted = api.data("PUT transit/encrypt/orders", json!({"plaintext": null})).await;
    assert_eq!(api.data("PUT transit/decrypt/orders", encrypted).await["plaintext"], "");
    for line in ["PUT transit/hmac/orders", "PUT transit/hash", "PUT sys/tools/hash"] {
        let of_empty = api.data(line, json!({"input": ""})).await;
        assert_eq!(api.data(line, json!({"input": null})).await, of_empty);
    }
    for body in [json!({}), json!({"batch_input": [{"plaintext": null}]})] {
        api.send("PUT transit/encrypt/orders", body).await.is(400).has("missing plaintext");
    }
}

#[tokio::test]
async fn an_ignored_parameter_gets_a_warning() {
    let api = Api::new().await;
    let warnings = async |line: &str, body: Value| {
        api.send(line, body).await.is(200).json()["warnings"].take()
    };
    let ignored =
        |names: &str| json!([format!("Endpoint ignored these unrecognized parameters: [{names}]")]);
    let line = "PUT transit/encrypt/orders";
    assert_eq!(warnings(line, json!({"plaintext": HELLO, "key_version": 1})).await, Value::Null);
    let with_nonce = json!({"plaintext": HELLO, "nonce": "AAAAAAAAAAAAAAAA"});
    assert_eq!(warnings(line, with_nonce).await, ignored("nonce"));
    let misspelled = json!({"deletion_alowed": true, "exportable": true});
    assert_eq!(
        warnings("PUT transit/keys/orders/config", misspelled).await,
        ignored("deletion_alowed")
    );
}

#[tokio::test]
async fn a_malformed_item_of_a_verification_is_not_valid() {
    let api = Api::new().await;
    api.encrypt("orders").await;
    let hmac = api.data("PUT transit/hmac/orders", json!({"input": HELLO})).await["hmac"].take();
    let items =
        json!([{"input": HELLO, "hmac": hmac}, {"input": HELLO, "hmac": "x"}, {"input": HELLO}]);
    let results = api.data("PUT transit/verify/orders", json!({"batch_input": items})).await;
    for (at, is_valid) in [true, false, false].into_iter().enumerate() {
        let result = &results["batch_results"][at];
        assert_eq!((&result["valid"], result["error"].is_null()), (&json!(is_valid), is_valid));
    }
}

#[tokio::test]
async fn random_bytes_come_from_every_source_and_without_a_mount() {
    let api = Api::new().await;
    for path in ["transit/random/seal/3", "sys/tools/random/3", "sys/tools/random/all/3"] {
        let bytes = api.data(&format!("PUT {path}"), json!({"format": "hex"})).await;
        assert_eq!(bytes["random_bytes"].as_str().unwrap().len(), 6, "{path}");
    }
}

#[tokio::test]
async fn sha3_gives_the_results_of_other_implementations() {
    let api = Api::new().await;
    api.send("PUT transit/restore", keys::openbao_backup()).await.is(204);
    for (hash, sum, hmac) in SHA3 {
        let body = json!({"input": HELLO, "format": "base64"});
        assert_eq!(api.data(&format!("PUT transit/hash/{hash}"), body).await["sum"], sum);
        let (hmac, path) = (format!("vault:v7:{hmac}"), format!("users.email/{hash}"));
        let made = api.data(&format!("PUT transit/hmac/{path}"), json!({"input": HELLO})).await;
        assert_eq!(made["hmac"], hmac);
        for (input, is_valid) in [(HELLO, true), ("", false)] {
            let body = json!({"input": input, "hmac": hmac});
            assert_eq!(
                api.data(&format!("PUT transit/verify/{path}"), body).await["valid"],
                is_valid
            );
        }
    }
}

/// The digests and HMACs of "hello", from Python's `hashlib` and `hmac`.
const SHA3: [(&str, &str, &str); 4] = [
    (
        "sha3-224",
        "uH+IxycC//F0jli4fpFBpCwNvtwpp4yw1KXNgQ==",
        "nYwmBCi4q95ZgnZqnyEkm9uDOGcSCoP8DrQaKQ==",
    ),
    (
        "sha3-256",
        "Mzi+aU9QxfM4gUmGzfBoZFOoiLhPQk15KvS5ICOY85I=",
        "bEdQcDvtEE23Sb7IykaWcLM6XQEAENz3WTyQlZ4ln24=",
    ),
    (
        "sha3-384",
        "cgrqEQGe8GRA+/Bdh6okaAohU985B7I2MecXfOYg+hMw/wfA/d7lRpmkw+4O6diH",
        "68yIB5kNjVlzyqcyo9FH1h6uxRIcj5Q/e/vlkmy40BkE7hw0NJY3SsvCllob7T5e",
    ),
    (
        "sha3-512",
        "ddUnw2jy7+hI7Pawc6NnZ4AIBenu8rGFfV+YTwNutt+JHXX3LZsVRRjBzViDUobR2po43ro96YtaU+XteKhJdg==",
        "AZ2FrCCTe6TlJLievnLySRSREEJq37tFrWi4ed/p6+BznCDfKIvn8fymu9Z+QjWWR7dXoETJM1Clc7bQENOaoQ==",
    ),
];

#[tokio::test]
async fn fields_without_an_effect_read_back() {
    let api = Api::new().await;
    for settings in [
        json!({"type": "ml-dsa", "parameter_set": "44"}),
        json!({"type": "mldsa-44"}),
        json!({"type": "ed25519", "derived": true, "convergent_encryption": true}),
    ] {
        let path = format!("transit/keys/{}", settings["type"].as_str().unwrap());
        api.data(&format!("PUT {path}"), settings.clone()).await;
        let shown = api.data(&format!("GET {path}"), Value::Null).await;
        for (name, value) in settings.as_object().unwrap() {
            assert_eq!(shown[name], *value);
        }
    }
}

#[tokio::test]
async fn a_restored_key_tells_when_it_was_backed_up_and_restored() {
    let api = Api::new().await;
    let settings = json!({"exportable": true, "allow_plaintext_backup": true});
    api.data("PUT transit/keys/orders", settings).await;
    api.data("PUT transit/keys/orders/rotate", Value::Null).await;
    let backup = api.data("GET transit/backup/orders", Value::Null).await;
    api.0.cluster.clock.advance_ms(60_000);
    api.send("PUT transit/restore/copy", backup).await.is(204);
    let shown = api.data("PUT transit/keys/copy/rotate", Value::Null).await;
    let (saved, restored) = (&shown["backup_info"], &shown["restore_info"]);
    assert_eq!((&saved["version"], &restored["version"]), (&json!(2), &json!(2)));
    assert!(saved["time"].as_str().unwrap() < restored["time"].as_str().unwrap());
    api.send("GET transit/backup/absent", Value::Null).await.is(404);
}

#[tokio::test]
async fn a_form_has_at_most_as_many_fields_as_json_has_values() {
    let api = Api::new().await;
    let send = async |fields: usize| {
        let request =
            Request::put("/v1/transit/random").header("x-vault-token", api.0.admin.secret());
        api.0.send(&api.0.nobody, request, &vec!["bytes=1"; fields].join("&")).await
    };
    send(8_000).await.is(200);
    send(8_001).await.is(400).has("more than 8000 values");
}
