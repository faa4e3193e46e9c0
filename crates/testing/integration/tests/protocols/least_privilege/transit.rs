//! The operations in a transit mount.

use super::keys::KeyFixture::*;
use super::row::Target::{Instance, VisiblePart};
use super::row::{Row, names};
use super::world::HELLO;
use conclave_transit::{KeyOperation as K, MountOperation as M};
use serde_json::json;

const PUBLIC_KEY: &str = "BEGIN PUBLIC KEY";

pub fn operations() -> Vec<String> {
    let in_table = |table: &str, all: Vec<String>| {
        all.into_iter().map(|it| format!("{table}{it}")).collect::<Vec<_>>()
    };
    [in_table("Mount", names(M::ALL)), in_table("Key", names(K::ALL))].concat()
}

pub fn rows() -> Vec<Row> {
    // Both tables have an operation `Configure`.
    let in_table = |table: &str, rows: Vec<Row>| {
        rows.into_iter()
            .map(|row| Row { operation: format!("{table}{}", row.operation), ..row })
            .collect::<Vec<_>>()
    };
    [in_table("Mount", in_mount()), in_table("Key", keys())].concat()
}

fn in_mount() -> Vec<Row> {
    let plaintext = json!({"plaintext": HELLO, "associated_data": "$AAD"});
    let ciphertext = json!({"ciphertext": "vault:v1:$RAW_CIPHERTEXT", "associated_data": "$AAD"});
    let (input, none) = (json!({"input": HELLO}), json!({}));
    let signed = |field: &str| json!({"input": HELLO, field: "vault:v1:$RAW_SIGNATURE"});
    let with_batches = [
        (M::Encrypt, "Encrypt", Cipher, "PUT encrypt/$ALIAS", plaintext.clone()),
        (M::Decrypt, "Decrypt", Cipher, "PUT decrypt/$ALIAS", ciphertext.clone()),
        (M::Rewrap, "Rewrap", Cipher, "PUT rewrap/$ALIAS", ciphertext),
        (M::Hmac, "Sign", Cipher, "PUT hmac/$ALIAS", input.clone()),
        (M::Verify, "Verify", Cipher, "PUT verify/$ALIAS", signed("hmac")),
        (M::Sign, "Sign", Signing, "PUT sign/$ALIAS", input.clone()),
        (M::Verify, "Verify", Signing, "PUT verify/$ALIAS", signed("signature")),
    ];
    let with_batches = with_batches.into_iter().flat_map(|(operation, needs, key, line, item)| {
        [json!({"batch_input": [item, item]}), item]
            .map(|body| Row::new(operation, needs, key, line, &body))
    });
    let rsa_ciphertext = json!({"ciphertext": "vault:v1:$RAW_CIPHERTEXT"});
    let others = [
        Row::new(
            M::DataKey,
            "Encrypt",
            Cipher,
            "PUT datakey/plaintext/$ALIAS",
            &json!({"associated_data": "$AAD"}),
        ),
        Row::new(M::DataKey, "Encrypt", Cipher, "PUT datakey/wrapped/$ALIAS", &none),
        Row::new(
            M::Encrypt,
            "Encrypt",
            TransitRsa,
            "PUT encrypt/$ALIAS",
            &json!({"plaintext": HELLO}),
        ),
        Row::new(M::Decrypt, "Decrypt", TransitRsa, "PUT decrypt/$ALIAS", &rsa_ciphertext),
        Row::new(M::Rewrap, "Rewrap", TransitRsa, "PUT rewrap/$ALIAS", &rsa_ciphertext),
        Row::new(M::Encrypt, "CreateKey Encrypt", Cipher, "PUT encrypt/$NEW", &plaintext)
            .on(Instance),
        Row::new(M::Hash, "", Cipher, "PUT hash", &input),
        Row::new(M::Random, "", Cipher, "PUT random", &none),
        Row::new(M::ReadConfig, "", Cipher, "GET config/keys", &none),
        Row::new(M::ReadCacheConfig, "", Cipher, "GET cache-config", &none),
        // These two change nothing.
        Row::new(M::ConfigureCache, "SetInstancePolicy", Cipher, "PUT cache-config", &none)
            .on(Instance),
        Row::new(
            M::Configure,
            "SetInstancePolicy",
            Cipher,
            "PUT config/keys",
            &json!({"disable_upsert": false}),
        )
        .on(Instance),
    ];
    with_batches.chain(others).collect()
}

fn keys() -> Vec<Row> {
    let (none, wrapped) = (&json!({}), &json!({"ciphertext": "$WRAPPED"}));
    vec![
        Row::new(K::List, "ListKeys", Cipher, "LIST keys", none).on(VisiblePart),
        Row::new(K::Read, "GetKey", Cipher, "GET keys/$ALIAS", none),
        Row::new(K::Read, "GetKey", Signing, "GET keys/$ALIAS", none)
            .revealing("Verify", PUBLIC_KEY),
        Row::new(K::ExportPublicKey, "Verify", Signing, "GET export/public-key/$ALIAS", none),
        Row::new(K::Csr, "Sign", Signing, "PUT keys/$ALIAS/csr", none),
        Row::new(
            K::SetCertificate,
            "UpdateKey",
            Signing,
            "PUT keys/$ALIAS/set-certificate",
            &json!({"certificate_chain": "$PEM_CHAIN"}),
        ),
        Row::new(
            K::ExportCertificates,
            "Verify",
            Signing,
            "GET export/certificate-chain/$ALIAS",
            none,
        ),
        Row::new(K::Export, "ExportKey", Signing, "GET export/signing-key/$ALIAS", none),
        Row::new(K::Export, "ExportKey", Cipher, "GET export/encryption-key/$ALIAS/latest", none),
        Row::new(
            K::ExportWrapped,
            "ExportKey Verify",
            TransitRsa,
            "GET byok-export/$ALIAS/$ALIAS",
            none,
        ),
        Row::new(K::Backup, "ExportKey", Cipher, "GET backup/$ALIAS", none),
        Row::new(K::Create, "CreateKey", Cipher, "PUT keys/$NEW", none).on(Instance),
        Row::new(K::Rotate, "RotateKey", Signing, "PUT keys/$ALIAS/rotate", none)
            .revealing("Verify", PUBLIC_KEY),
        Row::new(
            K::Configure,
            "SetKeyPolicy",
            Cipher,
            "PUT keys/$ALIAS/config",
            &json!({"deletion_allowed": true}),
        ),
        Row::new(
            K::Trim,
            "DeleteKey",
            Trimmable,
            "PUT keys/$ALIAS/trim",
            &json!({"min_available_version": 2}),
        ),
        Row::new(K::SoftDelete, "DisableKey", Cipher, "DELETE keys/$ALIAS/soft-delete", none),
        Row::new(
            K::SoftDeleteRestore,
            "EnableKey",
            Disabled,
            "PUT keys/$ALIAS/soft-delete-restore",
            none,
        ),
        Row::new(K::Delete, "DeleteKey", Cipher, "DELETE keys/$ALIAS", none),
        Row::new(K::WrappingKey, "CreateKey", Cipher, "GET wrapping_key", none).for_instance_only(),
        Row::new(K::Import, "CreateKey", Cipher, "PUT keys/$NEW/import", wrapped).on(Instance),
        Row::new(
            K::ImportVersion,
            "RotateKey CreateKey",
            Imported,
            "PUT keys/$ALIAS/import_version",
            wrapped,
        )
        .for_instance_only(),
        Row::new(
            K::Restore,
            "CreateKey SetKeyPolicy ManageAliases",
            Cipher,
            "PUT restore/$NEW",
            &json!({"backup": "$BACKUP"}),
        )
        .on(Instance),
    ]
}
