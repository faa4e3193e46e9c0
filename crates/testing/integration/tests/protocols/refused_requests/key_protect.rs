//! Requests of the Key Protect API and its Resource Controller.

use super::native::ciphertext;
use super::protocol::Request;
use super::world::{HELLO, World};
use conclave_core::keys::lifecycle::KeyState;
use conclave_formats::KeyKind;
use conclave_key_protect::{ControllerOperation, Operation};
use serde_json::{Value, json};
use std::rc::Rc;

pub fn operations() -> Vec<super::Operation> {
    let mut all = super::Operation::table(Operation::ALL, Operation::audit_name, generate);
    all.extend(super::Operation::table(
        ControllerOperation::ALL,
        ControllerOperation::audit_name,
        controller,
    ));
    all
}

async fn generate(operation: Operation, w: Rc<World>) -> Option<Request> {
    use Operation::*;
    let w = &*w;
    let action = |key: String, action: &str| format!("POST keys/{key}/actions/{action}");
    let rotation = || w.maybe(json!({"interval_month": w.pick(&[1, 12, 13])}));
    let dual = || w.maybe(json!({"enabled": w.chance(80)}));
    let (line, body) = match operation {
        CreateKey | CreateKeyWithPolicies => {
            let key = json!({
                "name": "new", "extractable": w.chance(30), "aliases": w.maybe(json!([w.name(), w.name()])),
                "payload": w.rarely(w.material(32)), "rotation": rotation(), "dualAuthDelete": dual(),
            });
            let path = if operation == CreateKey { "keys" } else { "keys_with_policy_overrides" };
            (format!("POST {path}"), json!({"resources": [key]}))
        }
        // Reading an exportable key exports it.
        GetKey => (format!("GET keys/{}", w.key().await.id), Value::Null),
        MoveKey => {
            (format!("PATCH keys/{}", w.key().await.id), json!({"keyRingID": w.ring().await}))
        }
        DeleteKey => {
            let key =
                if w.chance(60) { w.key_with_deletion_requests().await } else { w.key().await };
            (format!("DELETE keys/{}?force={}", key.id, w.chance(50)), Value::Null)
        }
        PurgeKey => {
            (format!("DELETE keys/{}/purge", w.key_in(KeyState::Destroyed).await.id), Value::Null)
        }
        RestoreKey => {
            (format!("POST keys/{}/restore", w.key_in(KeyState::Destroyed).await.id), Value::Null)
        }
        Wrap => (
            action(w.key_of_kind(KeyKind::Aead).await.id, "wrap"),
            json!({"plaintext": w.maybe(HELLO)}),
        ),
        Unwrap | Rewrap => {
            let (key, ciphertext) = ciphertext(w).await;
            let name = if operation == Unwrap { "unwrap" } else { "rewrap" };
            (action(key, name), json!({"ciphertext": ciphertext, "aad": w.rarely(json!(["a"]))}))
        }
        Rotate if w.chance(30) => {
            (action(w.imported_key().await.id, "rotate"), json!({"payload": w.material(32)}))
        }
        Rotate => (action(w.key().await.id, "rotate"), Value::Null),
        Disable => (action(w.key().await.id, "disable"), Value::Null),
        Enable => (action(w.key_in(KeyState::Disabled).await.id, "enable"), Value::Null),
        Sync => (action(w.key().await.id, "sync"), Value::Null),
        SetForDeletion => {
            (action(w.key_with_deletion_requests().await.id, "setKeyForDeletion"), Value::Null)
        }
        UnsetForDeletion => {
            (action(w.key_with_deletion_requests().await.id, "unsetKeyForDeletion"), Value::Null)
        }
        SetKeyPolicies => {
            let policies = json!([{"rotation": {"interval_month": 2}}, w.maybe(json!({"dualAuthDelete": dual()}))]);
            (format!("PUT keys/{}/policies", w.key().await.id), json!({"resources": policies}))
        }
        AddAlias => (format!("POST keys/{}/aliases/{}", w.key().await.id, w.name()), Value::Null),
        RemoveAlias => {
            let key = w.key().await;
            (format!("DELETE keys/{}/aliases/{}", key.id, key.name), Value::Null)
        }
        SetInstancePolicies => {
            let policy = |kind: &str, attributes: Value| json!({"policy_type": kind, "policy_data": {"enabled": w.chance(60), "attributes": attributes}});
            let policies = [
                policy("metrics", Value::Null),
                w.maybe(policy("dualAuthDelete", Value::Null)),
                w.maybe(policy("rotation", rotation())),
                w.rarely(policy("keyCreateImportAccess", json!({"import_root_key": false}))),
            ];
            ("PUT instance/policies".to_owned(), json!({"resources": policies}))
        }
        CreateRing => (format!("POST key_rings/{}", w.name()), Value::Null),
        DeleteRing => {
            (format!("DELETE key_rings/{}?force={}", w.ring().await, w.chance(50)), Value::Null)
        }
        CreateImportToken => {
            let body = json!({"maxAllowedRetrievals": w.maybe(2)});
            return Some(Request::new("POST /api/v2/import_token", body).slow());
        }
        GetImportToken => ("GET import_token".to_owned(), Value::Null),
        LogIn | CountKeys | ListKeys | ListAllRegistrations | GetMetadata | ListVersions
        | GetKeyPolicies | ListRegistrations | GetInstancePolicies | GetPort | ListRings => {
            return None;
        }
    };
    Some(Request::new(line.replacen(' ', " /api/v2/", 1), body))
}

async fn controller(operation: ControllerOperation, w: Rc<World>) -> Option<Request> {
    use ControllerOperation::*;
    Some(match operation {
        CreateInstance => Request::new("POST /v2/resource_instances", json!({"name": w.name()})),
        DeleteInstance => Request::new(
            format!("DELETE /v2/resource_instances/{}", w.empty_or_used_instance().await),
            Value::Null,
        ),
        ListGroups | ListInstances | GetInstance => return None,
    })
}
