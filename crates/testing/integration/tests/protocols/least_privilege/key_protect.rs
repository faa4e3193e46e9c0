//! The operations of Key Protect and its Resource Controller.

use super::keys::KeyFixture::*;
use super::row::Target::{Cluster, Instance, VisiblePart};
use super::row::{Row, names};
use super::world::HELLO;
use conclave_key_protect::ControllerOperation as C;
use conclave_key_protect::Operation::{self, *};
use serde_json::json;

pub fn operations() -> Vec<String> {
    let mut all = [names(Operation::ALL), names(C::ALL)].concat();
    // It exchanges a credential, and needs no role.
    all.retain(|name| name != "LogIn");
    all
}

pub fn rows() -> Vec<Row> {
    // With this header, the front end first looks up the key's ring.
    let with_ring = on_key().into_iter().map(|row| Row { ring: Some("default"), ..row });
    on_key().into_iter().chain(with_ring).chain(others()).collect()
}

fn on_key() -> Vec<Row> {
    let (none, old) = (&json!({}), &json!({"ciphertext": "$OLD_CIPHERTEXT"}));
    let rotation = json!({"resources": [{"rotation": {"interval_month": 2}}]});
    vec![
        Row::new(GetKey, "GetKey", Secret, "GET keys/$KEY", none).revealing("ExportKey", "payload"),
        Row::new(GetMetadata, "GetKey", Cipher, "GET keys/$KEY/metadata", none),
        Row::new(ListVersions, "GetKey", Cipher, "GET keys/$KEY/versions", none),
        Row::new(GetKeyPolicies, "GetKey", Cipher, "GET keys/$KEY/policies", none),
        Row::new(ListRegistrations, "GetKey", Registered, "GET keys/$KEY/registrations", none),
        Row::new(
            Wrap,
            "Encrypt",
            Cipher,
            "POST keys/$KEY/actions/wrap",
            &json!({"plaintext": HELLO}),
        ),
        Row::new(Unwrap, "Decrypt", Rotated, "POST keys/$KEY/actions/unwrap", old)
            .revealing("Rewrap", "rewrappedKeyVersion"),
        Row::new(Rewrap, "Rewrap", Rotated, "POST keys/$KEY/actions/rewrap", old),
        Row::new(Rotate, "RotateKey", Secret, "POST keys/$KEY/actions/rotate", none),
        Row::new(Disable, "DisableKey", Cipher, "POST keys/$KEY/actions/disable", none),
        Row::new(Enable, "EnableKey", Disabled, "POST keys/$KEY/actions/enable", none),
        Row::new(Sync, "SyncKey", Cipher, "POST keys/$KEY/actions/sync", none),
        Row::new(SetKeyPolicies, "SetKeyPolicy", Rotated, "PUT keys/$KEY/policies", &rotation),
        Row::new(AddAlias, "ManageAliases", Cipher, "POST keys/$KEY/aliases/$NEW", none),
        Row::new(RemoveAlias, "ManageAliases", Cipher, "DELETE keys/$KEY/aliases/$ALIAS", none),
        Row::new(DeleteKey, "DeleteKey", Cipher, "DELETE keys/$KEY", none),
        Row::new(RestoreKey, "RestoreKey", Destroyed, "POST keys/$KEY/restore", none),
        Row::new(PurgeKey, "PurgeKey", Destroyed, "DELETE keys/$KEY/purge", none),
    ]
}

fn others() -> Vec<Row> {
    let none = &json!({});
    let new_key = &json!({"resources": [{"name": "new", "aliases": ["$NEW"]}]});
    // The length of this item, 32, is the byte of a space, so the associated data is a valid JSON object.
    let like_pairs = json!({"aad": [format!("{:32}", r#"{"tenant":"a"}"#)]});
    let metrics =
        json!({"resources": [{"policy_type": "metrics", "policy_data": {"enabled": true}}]});
    let instance = "/v2/resource_instances/default";
    vec![
        Row::new(
            Wrap,
            "Encrypt",
            Cipher,
            "POST keys/$KEY/actions/wrap",
            &json!({"aad": ["tenant=a"]}),
        ),
        Row::new(Wrap, "Encrypt", Cipher, "POST keys/$KEY?action=wrap", &like_pairs),
        Row::new(
            Rotate,
            "RotateKey CreateKey",
            Imported,
            "POST keys/$KEY/actions/rotate",
            &json!({"payload": "$MATERIAL"}),
        ),
        Row::new(
            SetForDeletion,
            "DeleteKey",
            DualAuth,
            "POST keys/$KEY/actions/setKeyForDeletion",
            none,
        ),
        // It changes nothing.
        Row::new(
            UnsetForDeletion,
            "DeleteKey",
            DualAuth,
            "POST keys/$KEY/actions/unsetKeyForDeletion",
            none,
        ),
        Row::new(MoveKey, "UpdateKey", Cipher, "PATCH keys/$KEY", &json!({"keyRingID": "$RING"}))
            .on(Instance)
            .widening_rights(),
        Row::new(CountKeys, "ListKeys", Cipher, "HEAD keys", none).on(VisiblePart),
        Row::new(ListKeys, "ListKeys", Cipher, "GET keys?limit=1", none).on(VisiblePart),
        Row::new(ListAllRegistrations, "ListKeys", Registered, "GET keys/registrations", none)
            .on(VisiblePart),
        Row::new(CreateKey, "CreateKey", Cipher, "POST keys", new_key).on(Instance),
        Row::new(
            CreateKeyWithPolicies,
            "CreateKey",
            Cipher,
            "POST keys_with_policy_overrides",
            new_key,
        )
        .on(Instance),
        Row::new(GetImportToken, "CreateKey", Cipher, "GET import_token", none).for_instance_only(),
        Row::new(GetInstancePolicies, "GetInstance", Cipher, "GET instance/policies", none)
            .on(Instance),
        Row::new(
            SetInstancePolicies,
            "SetInstancePolicy",
            Cipher,
            "PUT instance/policies",
            &metrics,
        )
        .on(Instance),
        Row::new(GetPort, "GetInstance", Cipher, "GET instance/allowed_ip_port", none).on(Instance),
        Row::new(ListRings, "GetInstance", Cipher, "GET key_rings", none).on(VisiblePart),
        Row::new(CreateRing, "ManageRings", Cipher, "POST key_rings/$NEW", none).on(Instance),
        Row::new(DeleteRing, "ManageRings", Cipher, "DELETE key_rings/$RING", none).on(Instance),
        Row::new(C::ListGroups, "", Cipher, "GET /v2/resource_groups", none),
        Row::new(C::ListInstances, "", Cipher, "GET /v2/resource_instances", none)
            .revealing("GetInstance", "\"guid\""),
        Row::new(C::GetInstance, "GetInstance", Cipher, &format!("GET {instance}"), none)
            .on(Instance),
        Row::new(
            C::CreateInstance,
            "CreateInstance",
            Cipher,
            "POST /v2/resource_instances",
            &json!({"name": "new"}),
        )
        .on(Cluster),
        Row::new(C::DeleteInstance, "DeleteInstance", Cipher, &format!("DELETE {instance}"), none)
            .on(Cluster),
        Row::new(CreateImportToken, "CreateKey", Cipher, "POST import_token", none).slow(),
    ]
}
