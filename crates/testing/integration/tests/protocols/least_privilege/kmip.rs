//! The actions that the operations of KMIP need.

use super::keys::KeyFixture::{InactiveObject, Object};
use super::row::{Row, Target, names};
use super::world::{Context, HELLO};
use crate::protocols::kmip_client::{
    AES, CBC, GCM, RSA, SYMMETRIC_KEY, attribute, import, one_block, registration, template,
};
use conclave_kmip::Operation;
use serde_json::{Value, json};

pub fn operations() -> Vec<String> {
    names(Operation::ALL)
}

pub fn rows() -> Vec<Row> {
    Operation::ALL.iter().copied().flat_map(rows_of).collect()
}

fn rows_of(operation: Operation) -> Vec<Row> {
    use Operation::*;
    let name = format!("{operation:?}");
    let row = |needs, body: Value| Row::new(operation, needs, Object, &name, &body);
    let in_home_ring = |needs, body| row(needs, body).on(Target::Instance);
    let on_key = |needs, key, mut body: Value| {
        body["UniqueIdentifier"] = "$KEY".into();
        Row { key, ..row(needs, body) }
    };
    let update = |body| on_key("UpdateKey", InactiveObject, body);

    match operation {
        Create => {
            let body =
                json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": template(AES, 256)});
            vec![in_home_ring("CreateKey", body)]
        }
        CreateKeyPair => {
            let body = json!({"CommonTemplateAttribute": template(RSA, 2_048)});
            vec![in_home_ring("CreateKey UpdateKey", body)]
        }
        Register => vec![in_home_ring("CreateKey", registration("$MATERIAL"))],
        ReKey => vec![on_key("CreateKey UpdateKey", Object, json!({})).on(Target::Instance)],
        Import => vec![in_home_ring("CreateKey", import("$MATERIAL", "$MATERIAL"))],
        Locate => vec![in_home_ring("ListKeys", json!({}))],
        Get => vec![on_key("ExportKey", InactiveObject, json!({}))],
        GetAttributes | GetAttributeList => vec![on_key("GetKey", InactiveObject, json!({}))],
        AddAttribute | ModifyAttribute => vec![
            update(json!({"Attribute": attribute("x-note", "new")})),
            update(json!({"Attribute": attribute("Activation Date", "time:0")})),
            on_key(
                "DisableKey",
                Object,
                json!({"Attribute": attribute("Deactivation Date", "time:1")}),
            ),
        ],
        DeleteAttribute => vec![update(json!({"AttributeName": "x-note"}))],
        Activate => vec![update(json!({}))],
        Revoke => {
            let body = json!({"RevocationReason": {"RevocationReasonCode": "enum:1"}});
            vec![on_key("DisableKey", Object, body)]
        }
        Destroy => vec![on_key("DeleteKey", InactiveObject, json!({}))],
        Query => vec![row("", json!({"QueryFunction": "enum:1"}))],
        DiscoverVersions => vec![row("", json!({}))],
        Encrypt => {
            // An object has no encryption context, so even this associated data meets no condition.
            let random_iv = json!({
                "CryptographicParameters": {"BlockCipherMode": GCM},
                "Data": format!("bytes:{HELLO}"),
                "AuthenticatedEncryptionAdditionalData": format!("bytes:{}", Context::OwnTenant.base64()),
            });
            // A client that chooses the IV could decrypt by encrypting.
            vec![
                on_key("Encrypt", Object, random_iv),
                on_key("Encrypt Decrypt", Object, one_block(CBC)),
            ]
        }
        Decrypt => vec![on_key("Decrypt", Object, one_block(CBC))],
    }
}
