//! The wrapping key, and the material that an import accepts.

use super::Api;
use crate::protocols::wrapping::{import_params, material, wrap};
use conclave_proto::v1;
use serde_json::{Value, json};

async fn wrapping_key(api: &Api) -> String {
    let data = api.data("GET transit/wrapping_key", Value::Null).await;
    data["public_key"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn the_wrapping_key_works_beside_newer_import_parameters() {
    let api = Api::new().await;
    let public = wrapping_key(&api).await;
    assert_eq!(wrapping_key(&api).await, public);
    let body = |public: &str| json!({"ciphertext": wrap(public, &material(32))});
    let short = v1::CreateImportParamsRequest { valid_s: 60, ..Default::default() };
    api.0.admin.create_import_params(short).await.unwrap();
    api.send("PUT transit/keys/first/import", body(&public)).await.is(204);

    // The short-lived parameters are the newest, but are not handed out.
    let second = wrapping_key(&api).await;
    api.0.cluster.clock.advance_ms(60_000);
    api.send("PUT transit/keys/first/import_version", body(&public)).await.is(204);
    api.send("PUT transit/keys/second/import", body(&second)).await.is(204);
}

#[tokio::test]
async fn reading_the_wrapping_key_does_not_replace_parameters_with_a_limit() {
    let api = Api::new().await;
    let token = v1::CreateImportParamsRequest { valid_s: 600, retrievals: 3, ..Default::default() };
    let token = api.0.admin.create_import_params(token).await.unwrap();
    wrapping_key(&api).await;
    let newest = api.0.admin.get_import_params(Default::default()).await.unwrap();
    assert_eq!(newest.public_key, token.public_key);
    assert_eq!(newest.retrievals, 3);
}

#[tokio::test]
async fn material_must_fit_the_type_and_size_of_its_key() {
    let api = Api::new().await;
    let public = wrapping_key(&api).await;
    let key = api.0.admin.key_of("ecdsa-p256").await.unwrap();
    let private = api.0.admin.export_key(v1::ExportKeyRequest { key, version: 0 }).await;
    let private = private.unwrap().material;
    for (kind, material, problem) in [
        ("hmac", &private, "a private key"),
        ("aes256-gcm96", &material(16), "32 bytes, not 16"),
        ("ecdsa-p384", &private, "not for ecdsa-p384"),
    ] {
        let body = json!({"type": kind, "ciphertext": wrap(&public, material)});
        api.send("PUT transit/keys/mine/import", body).await.is(400).has(problem);
    }
    // As in Vault, an import does not compare the material with `key_size`.
    let body = |material: &[u8]| json!({"type": "hmac", "key_size": 64, "ciphertext": wrap(&public, material)});
    api.send("PUT transit/keys/mine/import", body(&material(32))).await.is(204);
    assert_eq!(api.data("GET transit/keys/mine", Value::Null).await["key_size"], 32);
    api.send("PUT transit/keys/mine/import_version", body(&private)).await.is(400).has("material");

    // `version` names a version that a restore lost, but never one that exists.
    let restore = api.0.cluster.backup();
    restore();
    let mut lost = body(&material(40));
    lost["version"] = 2.into();
    api.send("PUT transit/keys/mine/import_version", lost.clone()).await.is(204);
    api.send("PUT transit/keys/mine/import_version", lost).await.is(400).has("existing version");
    assert_eq!(api.data("GET transit/keys/mine", Value::Null).await["latest_version"], 2);
}

#[tokio::test]
async fn an_imported_hmac_key_reports_its_length_and_is_imported_until_it_rotates() {
    let api = Api::new().await;
    let public = import_params(&api.0).await;
    let body = |length| json!({"type": "hmac", "allow_rotation": true, "ciphertext": wrap(&public, &material(length))});
    // Vault refuses the first and the last, but release d65ea7e5 accepts them.
    for length in [20, 33, 100, 513] {
        api.send(&format!("PUT transit/keys/of-{length}/import"), body(length)).await.is(204);
        let shown = api.data(&format!("GET transit/keys/of-{length}"), Value::Null).await;
        assert_eq!((&shown["key_size"], &shown["imported_key"]), (&json!(length), &json!(true)));
    }
    api.send("PUT transit/keys/of-33/import_version", body(34)).await.is(204);
    assert_eq!(api.data("GET transit/keys/of-33", Value::Null).await["imported_key"], true);
    assert_eq!(api.data("PUT transit/keys/of-33/rotate", Value::Null).await["imported_key"], false);
    api.send("PUT transit/keys/of-33/import_version", body(35)).await.is(204);
}

#[tokio::test]
async fn a_wrapped_export_is_imported_with_each_hash() {
    let api = Api::new().await;
    import_params(&api.0).await;
    let destination = json!({"type": "rsa-4096", "public_key": wrapping_key(&api).await});
    api.send("PUT transit/keys/destination/import", destination).await.is(204);
    let encrypted = api.encrypt("orders").await;
    let export = async |line: String| api.send(&line, Value::Null).await;
    export("GET transit/byok-export/destination/orders".into()).await.is(400).has("KEY_KIND");
    api.data("PUT transit/keys/orders/config", json!({"exportable": true})).await;
    export("GET transit/byok-export/orders/orders".into()).await.is(400).has("no RSA key");
    for hash in ["SHA1", "SHA256", "SHA384", "SHA512"] {
        let line = format!("GET transit/byok-export/destination/orders/latest?hash={hash}");
        let ciphertext = export(line).await.is(200).json()["data"]["keys"]["1"].take();
        let (line, other) = (format!("PUT transit/keys/{hash}/import"), hash != "SHA256");
        if other {
            api.send(&line, json!({"ciphertext": ciphertext})).await.is(400).has("unwrapped");
        }
        api.send(&line, json!({"ciphertext": ciphertext, "hash_function": hash})).await.is(204);
        let decrypted = api.data(&format!("PUT transit/decrypt/{hash}"), encrypted.clone()).await;
        assert_eq!(decrypted["plaintext"], super::HELLO);
    }
}
