//! Random attributes, from the whole range that Vault allows, read back as they were written.

use super::Api;
use crate::protocols::random_values::{RandomValues, TEXT, WORD, assert_has, seeds};
use serde_json::{Value, json};

const CIPHERS: [&str; 3] = ["aes128-gcm96", "aes256-gcm96", "chacha20-poly1305"];
/// RSA is left out because its keys take long to generate. The Terraform tests have one.
const OTHER_TYPES: [&str; 7] =
    ["ed25519", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "hmac", "ml-dsa", "mldsa-65"];
const FLAGS: [&str; 3] = ["local", "seal_wrap", "external_entropy_access"];
const LISTS: [&str; 6] = [
    "audit_non_hmac_request_keys",
    "audit_non_hmac_response_keys",
    "passthrough_request_headers",
    "allowed_response_headers",
    "allowed_managed_keys",
    "delegated_auth_accessors",
];
/// Go's longest duration, in whole days.
const MAX_SECONDS: u64 = 106_751 * 86_400;

#[tokio::test]
async fn keys_read_back_after_creation_and_after_each_configuration() {
    for seed in seeds(1) {
        let (api, mut random) = (Api::new().await, RandomValues::new(seed));
        let is_name = |it: &str| !it.starts_with(['.', '-']) && !it.ends_with(['.', '-']);
        let names =
            random.set([], 10..=10, |it| it.text_where(&format!(".{WORD}"), 1..=200, is_name));
        for (name, kind) in names.iter().zip(CIPHERS.into_iter().chain(OTHER_TYPES)) {
            let (path, mut key) = (format!("transit/keys/{name}"), new_key(&mut random, kind));
            let read = async || api.data(&format!("GET {path}"), Value::Null).await;
            api.data(&format!("PUT {path}"), key.clone()).await;
            key["name"] = name.as_str().into();
            assert_has(&read().await, &key);
            for latest in 2..=3 {
                api.data(&format!("PUT {path}/rotate"), Value::Null).await;
                let config = configuration(&mut random, &key, latest);
                api.data(&format!("PUT {path}/config"), config.clone()).await;
                key.as_object_mut().unwrap().extend(config.as_object().unwrap().clone());
                key["latest_version"] = latest.into();
                assert_has(&read().await, &key);
            }
        }
        assert_eq!(api.data("GET transit/keys?list=true", Value::Null).await["keys"], json!(names));
    }
}

#[tokio::test]
async fn mounts_read_back_after_each_tuning_and_under_a_new_path() {
    for seed in seeds(4) {
        let (api, mut random) = (Api::new().await, RandomValues::new(seed));
        let mut path = mount_path(&mut random, "a");
        let mut mount = json!({"type": "transit", "options": {}});
        for flag in FLAGS {
            mount[flag] = random.flag().into();
        }
        let force_no_cache = random.flag();
        for round in 0..3 {
            let mut config = mount_config(&mut random);
            let (name, value) = (random.text(WORD, 1..=20), random.text(TEXT, 1..=40));
            // Tuning adds options to the present ones.
            mount["options"][name] = value.into();
            mount["description"] = random.text(&format!("\n\"\\\u{200f}{TEXT}"), 0..=200).into();
            let mut tuning = config.clone();
            (tuning["description"], tuning["options"]) =
                (mount["description"].clone(), mount["options"].clone());
            config["force_no_cache"] = force_no_cache.into();
            // Vault leaves empty lists out.
            config.as_object_mut().unwrap().retain(|_, value| *value != json!([]));
            mount["config"] = config;
            match round {
                0 => api.send(&format!("PUT sys/mounts/{path}"), mount.clone()).await.is(204),
                _ => api.send(&format!("PUT sys/mounts/{path}/tune"), tuning).await.is(204),
            };
            if round == 2 {
                let to = mount_path(&mut random, "b");
                api.data("PUT sys/remount", json!({"from": path, "to": to})).await;
                path = to;
            }
            assert_has(&api.data(&format!("GET sys/mounts/{path}"), Value::Null).await, &mount);
            assert_has(&api.data("GET sys/mounts", Value::Null).await[format!("{path}/")], &mount);
            for (endpoint, settings) in [
                ("config/keys", json!({"disable_upsert": random.flag()})),
                ("cache-config", json!({"size": random.number(10..=u32::MAX.into())})),
            ] {
                api.data(&format!("PUT {path}/{endpoint}"), settings.clone()).await;
                assert_eq!(
                    api.data(&format!("GET {path}/{endpoint}"), Value::Null).await,
                    settings
                );
            }
        }
    }
}

fn new_key(random: &mut RandomValues, kind: &str) -> Value {
    let mut key = json!({
        "type": kind,
        "derived": (CIPHERS.contains(&kind) || kind == "ed25519") && random.flag(),
        "exportable": random.flag(),
        "allow_plaintext_backup": random.flag(),
        "auto_rotate_period": rotation_period(random),
    });
    match kind {
        "hmac" => key["key_size"] = random.number(32..=512).into(),
        "ml-dsa" => key["parameter_set"] = random.pick(&["44", "65", "87"]).into(),
        _ if key["derived"] == true => key["convergent_encryption"] = random.flag().into(),
        _ => {}
    }
    key
}

fn configuration(random: &mut RandomValues, key: &Value, latest: u64) -> Value {
    let min_decryption = random.number(1..=latest);
    json!({
        "deletion_allowed": random.flag(),
        // These two cannot be turned off.
        "exportable": key["exportable"] == true || random.flag(),
        "allow_plaintext_backup": key["allow_plaintext_backup"] == true || random.flag(),
        "auto_rotate_period": rotation_period(random),
        "min_decryption_version": min_decryption,
        "min_encryption_version": if random.flag() { 0 } else { random.number(min_decryption..=latest) },
    })
}

fn rotation_period(random: &mut RandomValues) -> u64 {
    if random.flag() { 0 } else { random.number(3_600..=MAX_SECONDS) }
}

/// Returns a path that is short enough for the name of an instance.
fn mount_path(random: &mut RandomValues, first: &str) -> String {
    let rest = random.text_where(&format!("/.{WORD}"), 1..=62, |it| {
        !it.contains("//") && !it.contains("/.") && !it.ends_with(['/', '.'])
    });
    format!("{first}{rest}")
}

/// Returns the settings that can be tuned. Together with the others, they stay within `MAX_MOUNT_SETTINGS`.
fn mount_config(random: &mut RandomValues) -> Value {
    let max_lease = random.number(0..=MAX_SECONDS);
    let mut config = json!({
        "max_lease_ttl": max_lease,
        "default_lease_ttl": random.number(0..=max_lease),
        "listing_visibility": random.pick(&["hidden", "unauth"]),
    });
    for list in LISTS {
        config[list] = json!(random.set([], 0..=4, |random| random.text(WORD, 1..=40)));
    }
    config
}
