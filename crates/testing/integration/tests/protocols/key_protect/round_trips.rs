//! Random attributes, from the whole range that Key Protect allows, read back as they were written.

use super::{Api, one};
use crate::protocols::random_values::{RandomValues, TEXT, WORD, assert_has, seeds};
use data_encoding::BASE64;
use serde_json::{Value, json};
use uuid::Uuid;

#[tokio::test]
async fn keys_and_their_policies_read_back() {
    for seed in seeds(5) {
        let (api, mut random) = (Api::new().await, RandomValues::new(seed));
        let ring = random.text_where(WORD, 2..=100, |it| is_name(it) && it != "default");
        api.call(&format!("POST key_rings/{ring}")).await.is(201);
        assert!(api.rows("key_rings").await.iter().any(|it| it["id"] == ring));

        let mut key = new_key(&mut random);
        let id = api.create(key.clone()).await;
        assert_has(&api.key(&id).await, &key);

        api.send(&format!("PATCH keys/{id}"), json!({"keyRingID": ring})).await.is(200);
        key["keyRingID"] = ring.into();
        assert_has(&api.key(&id).await, &key);
        for alias in key["aliases"].as_array().unwrap() {
            assert_eq!(api.key(alias.as_str().unwrap()).await["id"], id);
        }

        // Dual authorization needs two of them.
        api.managers().await;
        let policies = format!("keys/{}/policies", api.root_key("root").await);
        for is_dual in [false, random.flag()] {
            let rotation =
                json!({"enabled": random.flag(), "interval_month": random.number(1..=12)});
            for (kind, policy) in
                [("rotation", rotation), ("dualAuthDelete", json!({"enabled": is_dual}))]
            {
                api.send(&format!("PUT {policies}"), one(json!({kind: policy}))).await.is(200);
                assert_eq!(api.rows(&format!("{policies}?policy={kind}")).await[0][kind], policy);
            }
        }
    }
}

#[tokio::test]
async fn instance_policies_read_back() {
    for seed in seeds(2) {
        let (api, mut random) = (Api::new().await, RandomValues::new(seed));
        for _ in 0..3 {
            let policies = instance_policies(&mut random);
            api.send("PUT instance/policies", json!({"resources": policies})).await.is(204);
            let read = api.rows("instance/policies").await;
            for policy in &policies {
                let found = read.iter().find(|it| it["policy_type"] == policy["policy_type"]);
                assert_has(found.unwrap(), policy);
            }
        }
    }
}

/// Whether a string may be an alias or the name of a key ring.
fn is_name(text: &str) -> bool {
    Uuid::try_parse(text).is_err()
}

fn new_key(random: &mut RandomValues) -> Value {
    let mut tags = Vec::new();
    for _ in 0..random.number(1..=30) {
        tags.push(random.text(TEXT, 0..=30));
    }
    let (year, day, second) =
        (random.number(2100..=9999), random.number(1..=28), random.number(0..=59));
    let mut key = json!({
        "name": random.text(TEXT, 2..=90),
        "description": random.text(&format!("\"\\<&{TEXT}"), 2..=240),
        "tags": tags,
        "aliases": random.set([], 1..=5, |random| random.text_where(WORD, 2..=90, is_name)),
        "expirationDate": format!("{year}-02-{day:02}T23:59:{second:02}Z"),
        "extractable": random.flag(),
    });
    if key["extractable"] == true {
        key["payload"] = BASE64.encode(&random.bytes(1..=7_500)).into();
    }
    key
}

fn instance_policies(random: &mut RandomValues) -> Vec<Value> {
    let network = |random: &mut RandomValues| {
        let (high, low) = (random.number(1..=255), random.number(1..=255));
        match random.flag() {
            true => format!("10.{high}.{low}.0/{}", random.number(24..=32)),
            false => format!("fd00:{high:x}:{low:x}::/{}", random.number(48..=128)),
        }
    };
    let access = json!({
        "create_root_key": random.flag(),
        "create_standard_key": random.flag(),
        "import_root_key": random.flag(),
        "import_standard_key": random.flag(),
        "enforce_token": random.flag(),
    });
    let attributes = [
        ("metrics", Value::Null),
        ("rotation", json!({"interval_month": random.number(1..=12)})),
        ("keyCreateImportAccess", access),
        ("allowedIP", json!({"allowed_ip": random.set([], 1..=1_000, network)})),
        (
            "allowedNetwork",
            json!({"allowed_network": random.pick(&["private-only", "public-and-private"])}),
        ),
    ];
    let policy = |(kind, attributes): (&str, Value)| {
        let mut data = json!({"enabled": random.flag()});
        // Only this policy has attributes while it is disabled.
        if !attributes.is_null() && (data["enabled"] == true || kind == "allowedNetwork") {
            data["attributes"] = attributes;
        }
        json!({"policy_type": kind, "policy_data": data})
    };
    attributes.map(policy).into()
}
