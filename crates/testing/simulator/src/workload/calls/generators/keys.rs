//! Generators for the settings and the lifecycle of keys and objects.

use data_encoding::BASE64;
use serde_json::{Value, json};

use super::{DAY_S, FAR_FUTURE, bytes, create_key, first_page, fixtures, string};
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{Manager, Purger};
use crate::workload::calls::client::{CallClient, Step};

pub async fn settings(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    let limit = 1 + client.dice().below(10_000);
    client.send(Manager, SetVersionLimit, json!({"key": key, "maxVersions": limit})).await?;
    client.send(Manager, SyncKey, json!({"key": key})).await?;
    client.send(Manager, SetKeyExpiry, json!({"key": key, "expiresAt": FAR_FUTURE})).await?;

    let read = client.send(Manager, GetKey, json!({"key": key})).await?;
    client.check("the version limit", &read["key"]["maxVersions"], limit);
    client.check("the expiry time", &read["key"]["expiresAt"], FAR_FUTURE);
    let history = client.send(Manager, GetHistory, json!({"key": key})).await?;
    client.check_length("history entries", &history["entries"], 4);

    client.send(Manager, GetUsage, json!({"key": key})).await?;
    client.send(Manager, GetImpact, json!({"key": key})).await?;
    Ok(())
}

pub async fn aliases(client: &mut CallClient) -> Step {
    let alias = client.new_name();
    let key = create_key(client, json!({})).await?;
    let successor = create_key(client, json!({})).await?;
    client.send(Manager, AddAlias, json!({"key": key, "alias": alias})).await?;

    client.send(Manager, ReplaceKey, json!({"key": key, "successor": successor})).await?;
    let read = client.send(Manager, GetKey, json!({"key": alias})).await?;
    client.check("the key of a moved alias", &read["keyId"], successor);

    client.send(Manager, RemoveAlias, json!({"key": alias, "alias": alias})).await?;
    let found = client.send(Manager, ListKeys, json!({"search": alias})).await?;
    client.check_length("keys with a removed alias", &found["keys"], 0);
    Ok(())
}

pub async fn import_and_export(client: &mut CallClient) -> Step {
    let key = client.new_name();
    let mut material = client.random_bytes(32);
    let request = json!({"alias": key, "plain": material, "exportable": true});
    client.send(Manager, ImportKey, request).await?;
    if client.dice().chance(50) {
        material = client.random_bytes(32);
        client.send(Manager, ImportKey, json!({"into": key, "plain": material})).await?;
    }

    // The dry run must not lock the key.
    let changes = json!({"changes": [{"lockKeyExport": {"key": key}}]});
    client.send(Manager, CheckKeyChanges, changes).await?;
    let exported = client.send(Manager, ExportKey, json!({"key": key})).await?;
    client.check("the exported material", &exported["material"], material);

    client.send(Manager, LockKeyExport, json!({"key": key})).await?;
    let read = client.send(Manager, GetKey, json!({"key": key})).await?;
    client.check("`exportable` of a locked key", &read["key"]["exportable"], false);
    Ok(())
}

pub async fn publication(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({"algorithm": "ed25519"})).await?;
    let (ahead_s, signing_version) = *client.dice().pick(&[(0, 2), (30 * DAY_S, 1)]);
    let request = json!({"key": key, "publishAheadS": ahead_s, "publicJwks": true});
    client.send(Manager, SetPublication, request).await?;
    client.send(Manager, RotateKey, json!({"key": key})).await?;

    let published = client.send(Manager, GetJwks, json!({"key": key})).await?;
    let jwks: Value = serde_json::from_str(string(&published["jwks"])).unwrap_or_default();
    client.check_length("published versions", &jwks["keys"], 2);

    let signed = client.send(Manager, SignJwt, json!({"key": key, "claims": "{}"})).await?;
    client.check("the signing version", &signed["version"], signing_version);
    Ok(())
}

pub async fn certificate(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({"algorithm": "ed25519"})).await?;
    client.send(Manager, CreateCsr, json!({"key": key, "subject": "CN=shop"})).await?;
    let pair = client.send(Manager, DescribeKeyPair, json!({"key": key})).await?;

    let chain = BASE64.encode(&fixtures::certificate(&bytes(&pair["publicKey"])));
    client.send(Manager, SetCertificate, json!({"key": key, "chain": chain})).await?;
    let pair = client.send(Manager, DescribeKeyPair, json!({"key": key})).await?;
    client.check("the certificate chain", &pair["certificates"], vec![chain]);
    Ok(())
}

pub async fn transit(client: &mut CallClient) -> Step {
    let request = json!({"algorithm": "aes-256-gcm", "options": {"transit": {"features": {}}}});
    let key = create_key(client, request).await?;
    client.send(Manager, RotateKey, json!({"key": key})).await?;

    let items = json!([{"data": client.random_bytes(24)}]);
    let request = json!({"key": key, "operation": "TRANSIT_OPERATION_ENCRYPT", "items": items});
    let encrypted = client.send(Manager, UseTransitKey, request).await?;
    client.check("the encrypting version", &encrypted["results"][0]["done"]["version"], 2);

    let minimums = json!({"minEncryptionVersion": 2, "minDecryptionVersion": 2});
    client.send(Manager, SetKeyPolicy, json!({"key": key, "transit": minimums})).await?;
    client.send(Manager, TrimKey, json!({"key": key, "minAvailableVersion": 2})).await?;
    let read = client.send(Manager, GetKey, json!({"key": key})).await?;
    client.check("the oldest version", &read["key"]["transit"]["minAvailableVersion"], 2);
    Ok(())
}

pub async fn configuration(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    client.send(Manager, RotateKey, json!({"key": key})).await?;

    let request = json!({"key": key, "trimBelow": 2, "maxVersions": 200, "description": "trimmed"});
    client.send(Manager, ConfigureKey, request).await?;

    let read = client.send(Manager, GetKey, json!({"key": key})).await?;
    client.check("the oldest version", &read["key"]["transit"]["minAvailableVersion"], 2);
    client.check("the version limit", &read["key"]["maxVersions"], 200);
    client.check("the description", &read["key"]["description"], "trimmed");
    Ok(())
}

pub async fn erasure(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    client.send(Manager, DeleteKey, json!({"key": key})).await?;
    client.send(Manager, ListUpcoming, first_page()).await?;

    let purged = client.send(Purger, PurgeKey, json!({"key": key})).await?;
    let read = client.send(Purger, GetErasure, json!({"key": key})).await?;
    client.check("the erasure's index", &read["erasure"]["logIndex"], purged["logIndex"].clone());
    client.send(Purger, ListErasures, first_page()).await?;
    Ok(())
}

pub async fn imported_object(client: &mut CallClient) -> Step {
    let material = client.random_bytes(32);
    let request = json!({"identifier": client.new_name(), "object": {"material": material}});
    let key = client.send(Manager, ImportObject, request).await?["keyId"].take();

    let exported = client.send(Manager, ExportObject, json!({"key": key})).await?;
    client.check("the imported object", &exported["material"], material);
    Ok(())
}

pub async fn object(client: &mut CallClient) -> Step {
    let material = client.random_bytes(32);
    let request = json!({"material": material, "encrypts": true, "decrypts": true});
    let key = client.send(Manager, CreateObject, request).await?["keyId"].take();
    let exported = client.send(Manager, ExportObject, json!({"key": key})).await?;
    client.check("the exported object", &exported["material"], material);

    let name = json!({"name": "Name", "text": client.new_name()});
    client.send(Manager, UpdateObject, json!({"key": key, "addAttribute": name})).await?;
    let found = client.send(Manager, LocateObjects, json!({"attributes": [name]})).await?;
    client.check("the located object", &found["objects"][0]["keyId"], key.clone());

    client.send(Manager, UpdateObject, json!({"key": key, "activate": true})).await?;
    let mode = *client.dice().pick(&["CIPHER_MODE_GCM", "CIPHER_MODE_CBC_PKCS7"]);
    let plaintext = client.random_bytes(24);
    let request = json!({"key": key, "mode": mode, "data": plaintext});
    let encrypted = client.send(Manager, EncryptWithObject, request).await?;

    let request =
        json!({"key": key, "mode": mode, "data": encrypted["data"], "iv": encrypted["iv"]});
    let decrypted = client.send(Manager, DecryptWithObject, request).await?;
    client.check("the plaintext", &decrypted["data"], plaintext);
    Ok(())
}
