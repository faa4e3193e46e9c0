//! Generators for cryptographic operations. Each result is checked with a second request or a known answer.

use conclave_core::limits::CACHE_MARGIN_MS;
use serde_json::{Value, json};

use super::{create_key, fixtures};
use crate::workload::calls::call::Call::{self, *};
use crate::workload::calls::client::Actor::Manager;
use crate::workload::calls::client::{CallClient, Step};

pub async fn rewrap(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    let plaintext = client.random_bytes(24);
    let encrypted =
        batch(client, BatchEncrypt, json!({"key": key, "plaintext": plaintext})).await?;
    client.send(Manager, RotateKey, json!({"key": key})).await?;

    let request = json!({"ciphertext": encrypted["ciphertext"]});
    let in_batch = batch(client, BatchRewrap, request.clone()).await?;
    let alone = client.send(Manager, Rewrap, request).await?;

    for rewrapped in [in_batch, alone] {
        let request = json!({"ciphertext": rewrapped["ciphertext"]});
        let decrypted = batch(client, BatchDecrypt, request).await?;
        client.check("the version after a rewrap", &decrypted["version"], 2);
        client.check("the plaintext", &decrypted["plaintext"], plaintext.as_str());
    }
    Ok(())
}

pub async fn data_keys(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    let age_s = 1 + client.dice().below(3_600);
    client.send(Manager, SetCacheAge, json!({"key": key, "maxCacheAgeS": age_s})).await?;

    // The calls of the first format work under either setting.
    let format = 1 + client.dice().below(2);
    let request = json!({"key": key, "messageFormat": format});
    let changed = client.send(Manager, SetMessageFormat, request).await?;
    client.check("the message format", &changed["key"]["messageFormat"], format);

    for (generate, request, decrypt) in [
        (GenerateBranchKey, json!({"key": key}), DecryptBranchKey),
        (GenerateDataKey, json!({"key": key}), Decrypt),
        (GenerateDataKeyPair, json!({"key": key, "algorithm": "ed25519"}), Decrypt),
    ] {
        let generated = client.send(Manager, generate, request).await?;
        if generate == GenerateBranchKey {
            client.check("the cache age", &generated["maxCacheAgeS"], age_s);
        }

        let request = json!({"ciphertext": generated["wrapped"]});
        let decrypted = client.send(Manager, decrypt, request).await?;
        client.check("the data key", &decrypted["plaintext"], generated["plaintext"].clone());
    }
    Ok(())
}

pub async fn local_messages(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({})).await?;
    client.send(Manager, SetCacheAge, json!({"key": key, "maxCacheAgeS": 86_400})).await?;

    let item = json!({"key": key, "purpose": "BRANCH_KEY_PURPOSE_ENCRYPT"});
    let fetched = client.send(Manager, GetBranchKeys, json!({"items": [item]})).await?;
    client.check("the wrapping version", &fetched["results"][0]["wrapped"]["version"], 1);

    let of_format_1 = client.send(Manager, GenerateMessageKey, json!({"key": key})).await?;
    client.send(Manager, SetMessageFormat, json!({"key": key, "messageFormat": 2})).await?;
    let of_format_2 = client.send(Manager, GenerateMessageKey, json!({"key": key})).await?;

    let value = json!({"key": key, "column": "email", "plaintext": client.random_bytes(24)});
    let stored = client.send(Manager, ComputeIndex, value.clone()).await?["indexValue"].take();
    client.send(Manager, RotateKey, json!({"key": key})).await?;

    let index = client.send(Manager, ComputeIndex, value).await?;
    client.check_length("lookup values after a rotation", &index["lookupValues"], 2);
    client.check("the oldest lookup value", &index["lookupValues"][0], stored.clone());
    // A jump of the clocks can end the cache age.
    if index["reencryptAfterMs"].as_u64() > Some(CACHE_MARGIN_MS) {
        client.check("the index value within the cache age", &index["indexValue"], stored);
    }

    for generated in [of_format_1, of_format_2] {
        let request = json!({"header": generated["header"]});
        let decrypted = client.send(Manager, DecryptMessageKey, request).await?;
        client.check("the message key", &decrypted["plaintext"], generated["plaintext"].clone());
    }
    Ok(())
}

pub async fn signatures(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({"algorithm": "ed25519"})).await?;
    let message = client.random_bytes(24);
    let request = json!({"key": key, "message": message});
    let signature = client.send(Manager, Sign, request.clone()).await?["signature"].take();
    let in_batch = batch(client, BatchSign, request).await?;
    client.check("the Ed25519 signature", &in_batch["signature"], signature.clone());

    let public = client.send(Manager, GetPublicKey, json!({"key": key})).await?;
    let copy = client.send(Manager, ImportPublicKey, json!({"publicKey": public["der"]})).await?;
    let request = json!({"key": copy["keyId"], "message": message, "signature": signature});
    let verified = batch(client, BatchVerify, request).await?;
    client.check("the signature's validity", &verified["valid"], true);
    Ok(())
}

pub async fn macs(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({"algorithm": "hmac-sha256"})).await?;
    let mut request = json!({"key": key, "message": client.random_bytes(24)});
    let mac = client.send(Manager, Mac, request.clone()).await?["mac"].take();
    let in_batch = batch(client, BatchMac, request.clone()).await?;
    client.check("the MAC", &in_batch["mac"], mac.clone());

    request["signature"] = mac;
    let verified = client.send(Manager, Verify, request).await?;
    client.check("the MAC's validity", &verified["valid"], true);
    Ok(())
}

pub async fn key_agreement(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({"algorithm": "x25519"})).await?;
    let public = client.send(Manager, GetPublicKey, json!({"key": key})).await?;

    let request = json!({"key": key, "peerPublicKey": public["der"]});
    let first = client.send(Manager, DeriveSharedSecret, request.clone()).await?;
    let second = client.send(Manager, DeriveSharedSecret, request).await?;
    client.check("the shared secret", &second["plaintext"], first["plaintext"].clone());
    Ok(())
}

pub async fn rsa_decryption(client: &mut CallClient) -> Step {
    decrypt_known_answer(client, "rsa-oaep-2048", DecryptAsymmetric).await?;
    Ok(())
}

pub async fn encapsulation(client: &mut CallClient) -> Step {
    let key = decrypt_known_answer(client, "ml-kem-768", Decapsulate).await?;

    // The result is not seeded, so no later request may depend on it.
    client.send(Manager, Encapsulate, json!({"key": key})).await?;
    Ok(())
}

/// Imports the key of a test vector, checks that `call` recovers its plaintext, and returns the key's ID.
async fn decrypt_known_answer(client: &mut CallClient, algorithm: &str, call: Call) -> Step<Value> {
    let vector = fixtures::known_answer(algorithm);
    let request = json!({"algorithm": algorithm, "plain": vector.key});
    let key = client.send(Manager, ImportKey, request).await?["keyId"].take();

    let request = json!({"key": key, "ciphertext": vector.ciphertext});
    let decrypted = client.send(Manager, call, request).await?;
    client.check("the plaintext", &decrypted["plaintext"], vector.plaintext);
    Ok(key)
}

/// Sends a batch of `item` and an invalid item, and returns the result of the former. A second valid item would weaken
/// the invariant `audit_before_response`, which expects one record for each response.
async fn batch(client: &mut CallClient, call: Call, item: Value) -> Step<Value> {
    // One item more than a node serves in a turn.
    let items = [vec![item], vec![json!({}); 25]].concat();
    let mut response = client.send(Manager, call, json!({"items": items})).await?;
    client.check_length("results of a batch", &response["results"], 26);
    client.check("the result of an invalid item", &response["results"][25]["done"], Value::Null);

    Ok(response["results"][0]["done"].take())
}
