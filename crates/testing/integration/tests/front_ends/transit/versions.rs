//! Keys with many versions, and rotation that has stopped at the version limit.

use super::*;
use conclave_api::testing::DAY;
use conclave_core::ids::KeyId;

async fn set_limit(api: &Api, max_versions: u32) {
    let request =
        v1::SetVersionLimitRequest { key: "orders".into(), max_versions, ..Default::default() };
    api.0.admin.set_version_limit(request).await.unwrap();
}

/// Lets a day pass, and runs the scheduled rotation of `orders`.
async fn next_day(api: &Api) {
    api.0.cluster.clock.advance_ms(DAY);
    let key = KeyId(api.0.admin.look("orders").await.unwrap().id.parse().unwrap());
    let scheduler = api.0.cluster.nodes[0].shared().rotations();
    assert!(scheduler.rotate_by_schedule(&scheduler.ctx.local(), key).await.unwrap());
}

async fn is_stopped(api: &Api) -> bool {
    let shown = api.data("GET transit/keys/orders", Value::Null).await;
    let is_stopped = shown["auto_rotate_stopped"].is_string();
    assert_eq!(shown["auto_rotate_period"], if is_stopped { 0 } else { 86_400 });
    is_stopped
}

#[tokio::test]
async fn a_stopped_schedule_shows_and_restarts() {
    let api = Api::new().await;
    let daily = json!({"auto_rotate_period": "24h"});
    api.data("PUT transit/keys/orders", daily.clone()).await;
    assert_eq!(api.0.admin.look("orders").await.unwrap().max_versions, 10_000);
    set_limit(&api, 1).await;
    next_day(&api).await;
    assert!(is_stopped(&api).await);
    let refused = api.send("PUT transit/keys/orders/rotate", Value::Null).await;
    refused.has("limit of 1 version").has("trim").has("--max-versions");

    api.data("PUT transit/keys/orders/config", daily).await;
    assert!(!is_stopped(&api).await);
    next_day(&api).await;
    assert!(is_stopped(&api).await);

    set_limit(&api, 2).await;
    assert!(!is_stopped(&api).await);
    next_day(&api).await;
    next_day(&api).await;
    let off = api.data("PUT transit/keys/orders/config", json!({"auto_rotate_period": 0})).await;
    assert_eq!((&off["latest_version"], &off["auto_rotate_stopped"]), (&json!(2), &Value::Null));
}

#[tokio::test]
async fn every_version_is_listed_exported_and_restored() {
    let is_full = std::env::var("CONCLAVE_TEST_SCALE").as_deref() == Ok("full");
    let (api, count) = (Api::new().await, if is_full { 1_100 } else { 120 });
    let settings = json!({"type": "ed25519", "exportable": true, "allow_plaintext_backup": true});
    api.data("PUT transit/keys/orders", settings).await;
    let signed = api.data("PUT transit/sign/orders", json!({"input": HELLO})).await;
    for _ in 2..count {
        api.0.admin.rotate_key(TestCaller::of_key("orders")).await.unwrap();
    }
    for line in ["PUT transit/keys/orders/rotate", "GET transit/keys/orders"] {
        let shown = api.data(line, Value::Null).await;
        let keys = shown["keys"].as_object().unwrap().values();
        assert_eq!(keys.filter(|it| it["public_key"] != "").count(), count, "{line}");
    }
    let exported = api.data("GET transit/export/signing-key/orders", Value::Null).await;
    assert_eq!(exported["keys"].as_object().unwrap().len(), count);
    let backup = api.data("GET transit/backup/orders", Value::Null).await;
    api.send("PUT transit/restore/copy", backup).await.is(204);
    assert_eq!(api.0.admin.look("copy").await.unwrap().versions.len(), count);
    let oldest = json!({"input": HELLO, "signature": signed["signature"]});
    assert_eq!(api.data("PUT transit/verify/copy", oldest).await["valid"], true);
}

#[tokio::test]
async fn an_old_version_counts_the_uses_of_all_later_ones() {
    let api = Api::new().await;
    api.data("PUT transit/keys/orders", Value::Null).await;
    let usage_limit = Some(v1::UsageLimit { uses: 3, refuses: true });
    let policy =
        v1::SetKeyPolicyRequest { key: "orders".into(), usage_limit, ..Default::default() };
    api.0.admin.set_key_policy(policy).await.unwrap();
    let with = async |version: u32| {
        let body = json!({"plaintext": HELLO, "key_version": version});
        api.send("PUT transit/encrypt/orders", body).await.0.status() == 200
    };
    for version in 2..=110 {
        api.0.admin.rotate_key(TestCaller::of_key("orders")).await.unwrap();
        if version == 3 {
            assert!(with(1).await);
        } else if (105..108).contains(&version) {
            api.encrypt("orders").await;
        }
    }
    assert_eq!([with(1).await, with(3).await, with(106).await], [false, false, true]);
}
