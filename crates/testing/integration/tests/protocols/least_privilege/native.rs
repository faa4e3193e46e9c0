//! The RPCs of the services `Keys` and `Crypto`.

use super::keys::DESCRIPTION;
use super::keys::KeyFixture::{self, *};
use super::protocol::API;
use super::row::Row;
use super::row::Target::{Instance, VisiblePart};
use super::world::HELLO;
use crate::protocols::wrapping::PUBLIC_KEY;
use serde_json::{Value, json};

pub fn operations() -> Vec<String> {
    let services = API.services().filter(|it| matches!(it.name(), "Keys" | "Crypto"));
    services
        .flat_map(|it| it.methods().map(|rpc| rpc.name().to_owned()).collect::<Vec<_>>())
        .collect()
}

fn row(rpc: &str, needs: &'static str, key: KeyFixture, body: &Value) -> Row {
    Row::new(format_args!("{rpc}"), needs, key, rpc, body)
}

/// A row whose request names the key, and has these other fields.
fn on_key(rpc: &str, needs: &'static str, key: KeyFixture, mut body: Value) -> Row {
    body["key"] = "$ALIAS".into();
    row(rpc, needs, key, &body)
}

fn batch(rpc: &str, needs: &'static str, key: KeyFixture, mut item: Value) -> Row {
    item["key"] = "$KEY".into();
    row(rpc, needs, key, &json!({"items": [item, item]}))
}

fn transit(operation: &str, needs: &'static str, key: KeyFixture, item: &Value) -> Row {
    on_key(
        "UseTransitKey",
        needs,
        key,
        json!({"operation": format!("TRANSIT_OPERATION_{operation}"), "items": [item, item]}),
    )
}

pub fn rows() -> Vec<Row> {
    [crypto(), keys()].concat()
}

fn crypto() -> Vec<Row> {
    let plaintext = || json!({"plaintext": HELLO, "associatedData": "$AAD"});
    let ciphertext = || json!({"ciphertext": "$CIPHERTEXT", "associatedData": "$AAD"});
    let raw_ciphertext = json!({"data": "$RAW_CIPHERTEXT", "associatedData": "$AAD"});
    let message = || json!({"message": HELLO});
    let branch_key = |purpose: &str| json!({"purpose": format!("BRANCH_KEY_PURPOSE_{purpose}"), "associatedData": "$AAD"});
    let zeros = "AAAAAAAAAAAAAAAAAAAAAA==";
    let block = || json!({"mode": "CIPHER_MODE_CBC", "data": zeros, "iv": zeros});
    let signed = || json!({"message": HELLO, "signature": "$SIGNATURE"});
    let raw_signed = json!({"data": HELLO, "signature": "$RAW_SIGNATURE"});
    vec![
        on_key("Encrypt", "Encrypt", Cipher, plaintext()),
        row("Decrypt", "Decrypt", Cipher, &ciphertext()),
        on_key("Rewrap", "Rewrap", Cipher, ciphertext()),
        on_key("GenerateDataKey", "Encrypt", Cipher, json!({"associatedData": "$AAD"})),
        on_key(
            "GenerateBranchKey",
            "Encrypt",
            KeyFixture::Cacheable,
            json!({"associatedData": "$AAD"}),
        ),
        on_key(
            "GenerateDataKeyPair",
            "Encrypt",
            Cipher,
            json!({"algorithm": "ed25519", "associatedData": "$AAD"}),
        ),
        on_key("ExportKey", "ExportKey", Cipher, json!({})),
        on_key("ExportObject", "ExportKey", Object, json!({})),
        on_key(
            "EncryptWithObject",
            "Encrypt",
            Object,
            json!({"mode": "CIPHER_MODE_GCM", "data": HELLO}),
        ),
        on_key("EncryptWithObject", "Encrypt Decrypt", Object, block()),
        on_key("DecryptWithObject", "Decrypt", Object, block()),
        row("Random", "", Cipher, &json!({})),
        batch("BatchEncrypt", "Encrypt", Cipher, plaintext()),
        batch("BatchDecrypt", "Decrypt", Cipher, ciphertext()),
        batch("BatchRewrap", "Rewrap", Cipher, ciphertext()),
        row("DecryptBranchKey", "Decrypt", Cipher, &ciphertext()),
        batch("GetBranchKeys", "Encrypt", Cacheable, branch_key("ENCRYPT")),
        batch("GetBranchKeys", "Decrypt", DerivesBranchKeys, branch_key("DERIVE")),
        on_key(
            "GenerateMessageKey",
            "Encrypt",
            DerivesBranchKeys,
            json!({"associatedData": "$AAD"}),
        ),
        on_key(
            "DecryptMessageKey",
            "Decrypt",
            DerivesBranchKeys,
            json!({"header": "$CIPHERTEXT", "associatedData": "$AAD"}),
        ),
        on_key(
            "ComputeIndex",
            "Decrypt",
            Cipher,
            json!({"column": "email", "associatedData": "$AAD"}),
        ),
        on_key("Sign", "Sign", Signing, message()),
        on_key("SignJwt", "Sign", Signing, json!({"claims": "{}"})),
        on_key("CreateCsr", "Sign", Signing, json!({"subject": "CN=shop"})),
        on_key("Verify", "Verify", Signing, signed()),
        on_key("GetPublicKey", "Verify", Signing, json!({})),
        batch("BatchSign", "Sign", Signing, message()),
        batch("BatchVerify", "Verify", Signing, signed()),
        on_key("Mac", "Sign", Mac, message()),
        on_key("Verify", "Verify", Mac, signed()),
        batch("BatchMac", "Sign", Mac, message()),
        on_key("GetPublicKey", "Verify", RsaOaep, json!({})),
        on_key("DecryptAsymmetric", "Decrypt", RsaOaep, json!({"ciphertext": "$CIPHERTEXT"})),
        on_key("DeriveSharedSecret", "Decrypt", Agreement, json!({"peerPublicKey": "$PUBLIC_KEY"})),
        on_key("Encapsulate", "Encrypt", Encapsulation, json!({})),
        on_key("Decapsulate", "Decrypt", Encapsulation, json!({"ciphertext": "$CIPHERTEXT"})),
        transit("ENCRYPT", "Encrypt", Cipher, &json!({"data": HELLO, "associatedData": "$AAD"})),
        transit("DECRYPT", "Decrypt", Cipher, &raw_ciphertext),
        transit("REWRAP", "Rewrap", Cipher, &raw_ciphertext),
        transit("DATA_KEY", "Encrypt", Cipher, &json!({"associatedData": "$AAD"})),
        transit("HMAC", "Sign", Cipher, &json!({"data": HELLO})),
        transit("VERIFY_HMAC", "Verify", Cipher, &raw_signed),
        transit("EXPORT", "ExportKey", Cipher, &json!({})),
        transit("SIGN", "Sign", Signing, &json!({"data": HELLO})),
        transit("VERIFY", "Verify", Signing, &raw_signed),
        transit("PUBLIC_KEY", "Verify", Signing, &json!({})),
    ]
}

fn keys() -> Vec<Row> {
    let plain = |rpc, needs, key| on_key(rpc, needs, key, json!({}));
    vec![
        plain("GetKey", "GetKey", Cipher),
        plain("GetImpact", "GetKey", Cipher),
        plain("GetHistory", "GetHistory", Cipher),
        plain("GetUsage", "GetHistory", Cipher),
        row("ListKeys", "ListKeys", Cipher, &json!({})).on(VisiblePart),
        row("ListUpcoming", "", Cipher, &json!({})).revealing("ListKeys", DESCRIPTION),
        row("CreateObject", "CreateKey", Cipher, &json!({"randomBytes": 32})).on(Instance),
        row(
            "ImportObject",
            "CreateKey",
            Cipher,
            &json!({"identifier": "$MATERIAL", "object": {"material": "$MATERIAL"}}),
        )
        .on(Instance),
        row("LocateObjects", "ListKeys", Object, &json!({})).on(Instance),
        on_key(
            "UpdateObject",
            "UpdateKey",
            Object,
            json!({"addAttribute": {"name": "x-owner", "text": "disk"}}),
        ),
        on_key("UpdateObject", "DisableKey", Object, json!({"revoke": {}})),
        on_key("UpdateObject", "EnableKey", Object, json!({"reinstate": true})),
        row("CreateKey", "CreateKey", Cipher, &json!({"alias": "$NEW"})).on(Instance),
        row("ImportKey", "CreateKey", Cipher, &json!({"alias": "$NEW", "plain": "$MATERIAL"}))
            .on(Instance),
        // A principal that supplies the material of a version can decrypt with it.
        row(
            "ImportKey",
            "RotateKey CreateKey",
            Imported,
            &json!({"into": "$KEY", "plain": "$MATERIAL"}),
        ),
        row(
            "ImportPublicKey",
            "CreateKey",
            Cipher,
            &json!({"alias": "$NEW", "publicKey": PUBLIC_KEY}),
        )
        .on(Instance),
        row(
            "CheckKeyChanges",
            "SetKeyPolicy",
            Cipher,
            &json!({"changes": [{"lockKeyExport": {"key": "$ALIAS"}}]}),
        ),
        row("GetImportParams", "CreateKey", Cipher, &json!({})).for_instance_only(),
        plain("RotateKey", "RotateKey", Cipher),
        plain("DisableKey", "DisableKey", Cipher),
        plain("EnableKey", "EnableKey", Disabled),
        on_key("SetVersionEnabled", "DisableKey", Rotated, json!({"version": 1})),
        on_key("UpdateKey", "UpdateKey", Cipher, json!({"setLabels": {"team": "a"}})),
        on_key("AddAlias", "ManageAliases", Cipher, json!({"alias": "$NEW"})),
        on_key("RemoveAlias", "ManageAliases", Cipher, json!({"alias": "$ALIAS"})),
        on_key("SetKeyPolicy", "SetKeyPolicy", Cipher, json!({"rotateEveryS": 0})),
        plain("SetKeyExpiry", "SetKeyPolicy", Cipher),
        on_key("SetVersionLimit", "SetKeyPolicy", Cipher, json!({"maxVersions": 500})),
        on_key("SetPublication", "SetKeyPolicy", Signing, json!({"publishAheadS": 60})),
        on_key("SetCacheAge", "SetKeyPolicy", Cipher, json!({"maxCacheAgeS": 0})),
        on_key("SetMessageFormat", "SetKeyPolicy", Cipher, json!({"messageFormat": 1})),
        on_key(
            "ConfigureKey",
            "SetKeyPolicy UpdateKey",
            Cipher,
            json!({"maxVersions": 500, "description": "x"}),
        ),
        on_key("ConfigureKey", "DeleteKey", Trimmable, json!({"trimBelow": 2})),
        on_key("SetCertificate", "UpdateKey", Signing, json!({"chain": "$CHAIN"})),
        plain("GetJwks", "Verify | Sign | Decrypt", Signing),
        plain("DescribeKeyPair", "Verify | Sign | Decrypt", RsaOaep),
        plain("SyncKey", "SyncKey", Cipher),
        on_key("RegisterResource", "RegisterResource", Cipher, json!({"resource": "bucket"})),
        on_key("UnregisterResource", "RegisterResource", Registered, json!({"resource": "bucket"})),
        on_key("TrimKey", "DeleteKey", Trimmable, json!({"minAvailableVersion": 2})),
        plain("DeleteKey", "DeleteKey", Cipher),
        plain("CancelDeletion", "CancelDeletion", PendingDeletion),
        plain("DeleteNow", "DeleteKey", PendingDeletion),
        plain("RestoreKey", "RestoreKey", Destroyed),
        row(
            "ReplaceKey",
            "DeleteKey ManageAliases",
            Cipher,
            &json!({"key": "$KEY", "successor": "$OTHER_KEY"}),
        )
        .on(Instance),
        plain("LockKeyExport", "SetKeyPolicy", Cipher),
        plain("PurgeKey", "PurgeKey", Destroyed),
        row("GetErasure", "ReadErasure", Purged, &json!({"key": "$KEY"})).for_instance_only(),
        row("ListErasures", "ReadErasure", Cipher, &json!({})),
        row("CreateImportParams", "CreateKey", Cipher, &json!({})).slow(),
    ]
}
