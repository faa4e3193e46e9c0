//! Requests of Vault's transit API.

use super::Operation;
use super::native::trimmable_key;
use super::protocol::Request;
use super::world::{DAY_S, HELLO, World};
use conclave_core::keys::lifecycle::KeyState;
use conclave_formats::KeyKind;
use conclave_proto::rpc;
use conclave_transit::{KeyOperation, MountOperation, SystemOperation};
use data_encoding::BASE64;
use serde_json::{Map, Value, json};
use std::rc::Rc;

pub fn operations() -> Vec<Operation> {
    let tables = [
        Operation::table(SystemOperation::ALL, SystemOperation::audit_name, system),
        Operation::table(MountOperation::ALL, MountOperation::audit_name, in_mount),
        Operation::table(KeyOperation::ALL, KeyOperation::audit_name, keys),
    ];
    tables.into_iter().flatten().collect()
}

/// Returns a request in the mount of the selected instance.
fn request(w: &World, method: &str, path: &str, body: Value) -> Request {
    Request::new(format!("{method} {}/{path}", w.instance().replace("default", "transit")), body)
}

async fn system(operation: SystemOperation, w: Rc<World>) -> Option<Request> {
    use SystemOperation::*;
    Some(match operation {
        Mount => {
            let path = if w.chance(50) { w.instance() } else { w.name() };
            Request::new(
                format!("PUT sys/mounts/{path}"),
                json!({"type": "transit", "description": w.maybe(w.new_name())}),
            )
        }
        Unmount => Request::new(
            format!("DELETE sys/mounts/{}", w.empty_or_used_instance().await),
            Value::Null,
        ),
        Tune => Request::new(
            format!("PUT sys/mounts/{}/tune", w.instance()),
            json!({"description": w.maybe(w.new_name()), "listing_visibility": w.rarely("public")}),
        ),
        Remount => {
            // The other requests find the world's own instances by their names.
            let from = w.new_name();
            w.prepare::<rpc::CreateInstance>(json!({"name": from})).await;
            let to = if w.chance(20) { w.instance() } else { w.name() };
            Request::new("PUT sys/remount", json!({"from": from, "to": to}))
        }
        RenewToken => {
            Request::new("PUT auth/token/renew-self", json!({"increment": w.maybe("24h")}))
        }
        RevokeToken => {
            w.use_new_token().await;
            Request::new("PUT auth/token/revoke-self", Value::Null)
        }
        CreateChildToken => Request::new(
            "PUT auth/token/create",
            json!({"ttl": w.maybe("20m"), "policies": w.rarely(vec!["reader"])}),
        ),
        LogIn => Request::new(
            "PUT auth/approle/login",
            json!({"role_id": w.caller_name(), "secret_id": w.token()}),
        ),
        ListMounts | ReadMount | ReadTuning | ReadRemountStatus | Reload | ListVisibleMounts
        | FindMount | Hash | Random | LookUpToken => return None,
    })
}

/// Sometimes makes `item` a batch.
fn items(w: &World, item: Value) -> Value {
    if w.chance(70) {
        return item;
    }
    let mut other = item.clone();
    w.sometimes_damage(&mut other);
    json!({"batch_input": [item, w.maybe(other)], "partial_failure_response_code": w.rarely(207)})
}

/// Returns the result of a transit operation on "hello", in Vault's format.
async fn output(w: &World, key: &str, operation: &str) -> String {
    let operation = format!("TRANSIT_OPERATION_{operation}");
    let request = json!({"key": key, "operation": operation, "items": [{"data": HELLO}]});
    let done = w.prepare::<rpc::UseTransitKey>(request).await["results"][0]["done"].clone();
    format!("vault:v{}:{}", done["version"], done["data"].as_str().unwrap_or_default())
}

async fn in_mount(operation: MountOperation, w: Rc<World>) -> Option<Request> {
    use MountOperation::*;
    let w = &*w;
    let key = async |kind| w.key_of_kind(kind).await.name;
    let (path, body) = match operation {
        Encrypt => {
            let name = if w.chance(50) { w.new_name() } else { key(KeyKind::Aead).await };
            let item = json!({"plaintext": HELLO, "context": w.rarely(HELLO), "key_version": w.rarely(w.below(4))});
            let mut body = items(w, item);
            body["type"] = w.rarely(w.pick(&["chacha20-poly1305", "ed25519"]));
            body["convergent_encryption"] = w.rarely(true);
            return Some(request(w, "PUT", &format!("encrypt/{name}"), body).staging_a_key());
        }
        Decrypt | Rewrap => {
            let name = key(KeyKind::Aead).await;
            let item = json!({"ciphertext": output(w, &name, "ENCRYPT").await, "associated_data": w.rarely(HELLO)});
            (
                format!("{}/{name}", if operation == Decrypt { "decrypt" } else { "rewrap" }),
                items(w, item),
            )
        }
        Sign => {
            (format!("sign/{}", key(KeyKind::Signing).await), items(w, json!({"input": HELLO})))
        }
        Verify => {
            let name = key(KeyKind::Signing).await;
            let item = json!({"input": HELLO, "signature": output(w, &name, "SIGN").await});
            (format!("verify/{name}"), items(w, item))
        }
        Hmac => (format!("hmac/{}", w.key().await.name), items(w, json!({"input": HELLO}))),
        DataKey => {
            (format!("datakey/wrapped/{}", key(KeyKind::Aead).await), json!({"bits": w.maybe(128)}))
        }
        Configure => ("config/keys".to_owned(), json!({"disable_upsert": w.chance(30)})),
        ConfigureCache => ("cache-config".to_owned(), json!({"size": w.pick(&[0, 5, 500])})),
        Hash | Random | ReadConfig | ReadCacheConfig => return None,
    };
    Some(request(w, "PUT", &path, body))
}

/// Returns a backup of an AES key with up to three versions.
fn backup(w: &World) -> String {
    let latest = 1 + w.below(3);
    let version = |number: usize| {
        let length = if w.chance(5) { 20 } else { 32 };
        (number.to_string(), json!({"key": w.material(length), "hmac_key": w.material(32)}))
    };
    let policy = json!({
        "name": w.new_name(),
        "keys": (1..=latest).map(version).collect::<Map<_, _>>(),
        "latest_version": latest,
        "min_decryption_version": 1 + w.below(2),
        "min_encryption_version": w.pick(&[0, 0, 0, latest]),
        "exportable": w.chance(50),
        "deletion_allowed": w.chance(50),
        "Imported": w.chance(20),
        "auto_rotate_period": w.pick(&[0, 0, 30 * DAY_S * 1_000_000_000]),
    });
    BASE64.encode(json!({"policy": policy}).to_string().as_bytes())
}

async fn keys(operation: KeyOperation, w: Rc<World>) -> Option<Request> {
    use KeyOperation::*;
    let w = &*w;
    let of_key = async |suffix: &str| format!("keys/{}{suffix}", w.key().await.name);
    let (method, path, body) = match operation {
        Create => {
            let body = json!({
                "type": w.maybe(w.pick(&["ed25519", "ecdsa-p256", "aes128-gcm96"])), "derived": w.rarely(true),
                "exportable": w.maybe(true), "auto_rotate_period": w.rarely(w.pick(&["1h", "720h"])),
            });
            ("PUT", format!("keys/{}", w.name()), body)
        }
        // The public key of a key pair is a use, which may need approval.
        Read => {
            ("GET", format!("keys/{}", w.key_of_kind(KeyKind::Signing).await.name), Value::Null)
        }
        Delete => {
            let key = w.key().await;
            if w.chance(70) {
                let allow = json!({"key": key.id, "transit": {"deletionAllowed": true}});
                w.prepare::<rpc::SetKeyPolicy>(allow).await;
            }
            ("DELETE", format!("keys/{}", key.name), Value::Null)
        }
        Configure => {
            let body = json!({
                "deletion_allowed": w.maybe(true), "exportable": w.rarely(true), "auto_rotate_period": w.rarely("720h"),
                "min_decryption_version": w.rarely(w.below(3)), "min_encryption_version": w.rarely(w.below(3)),
            });
            ("PUT", of_key("/config").await, body)
        }
        Trim => (
            "PUT",
            format!("keys/{}/trim", trimmable_key(w).await),
            json!({"min_available_version": 2}),
        ),
        Rotate => ("PUT", of_key("/rotate").await, Value::Null),
        SoftDelete => ("DELETE", of_key("/soft-delete").await, Value::Null),
        SoftDeleteRestore => (
            "PUT",
            format!("keys/{}/soft-delete-restore", w.key_in(KeyState::Disabled).await.name),
            Value::Null,
        ),
        Import => {
            let body = json!({
                "ciphertext": w.wrapped_material().1, "allow_rotation": w.chance(80), "exportable": w.maybe(true),
                "auto_rotate_period": w.maybe("720h"),
            });
            ("PUT", format!("keys/{}/import", w.name()), body)
        }
        ImportVersion => {
            let body = json!({"ciphertext": w.wrapped_material().1});
            ("PUT", format!("keys/{}/import_version", w.imported_key().await.name), body)
        }
        WrappingKey => {
            w.select("default");
            ("GET", "wrapping_key".to_owned(), Value::Null)
        }
        Csr => (
            "PUT",
            format!("keys/{}/csr", w.key_of_kind(KeyKind::Signing).await.name),
            json!({"version": w.rarely(2)}),
        ),
        SetCertificate => {
            let key = w.key_of_kind(KeyKind::Signing).await;
            let chain = w.node.admin.certificate(&key.id, 0, "shop", "ca").await;
            (
                "PUT",
                format!("keys/{}/set-certificate", key.name),
                json!({"certificate_chain": chain}),
            )
        }
        ExportCertificates => (
            "GET",
            format!("export/certificate-chain/{}", w.key_of_kind(KeyKind::Signing).await.name),
            Value::Null,
        ),
        ExportPublicKey => (
            "GET",
            format!("export/public-key/{}", w.key_of_kind(KeyKind::Signing).await.name),
            Value::Null,
        ),
        Export => {
            let part = w.pick(&["encryption-key", "hmac-key", "signing-key"]);
            (
                "GET",
                format!("export/{part}/{}{}", w.key().await.name, w.pick(&["", "/1", "/latest"])),
                Value::Null,
            )
        }
        Backup => ("GET", format!("backup/{}", w.key().await.name), Value::Null),
        Restore => {
            let name = if w.chance(40) { Some(w.key().await.name) } else { None };
            let body = json!({"backup": backup(w), "name": name, "force": w.chance(80)});
            return Some(request(w, "PUT", "restore", body).staging_a_key());
        }
        // It needs an RSA key, which takes too long to generate, and changes nothing.
        List | ExportWrapped => return None,
    };
    Some(request(w, method, &path, body))
}
