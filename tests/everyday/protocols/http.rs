//! Clients of the protocols that send JSON over HTTPS.

use std::fs;
use std::net::Ipv4Addr;

use conclave_bench::sigv4;
use conclave_harness::{Cluster, Result, ensure};
use conclave_proto::v1::CreateAccessKeyAnswer;
use data_encoding::BASE64;
use serde_json::{Value, json};

use super::{ProtectedSecret, SECRET};
use crate::https;

pub(super) fn connect(cluster: &Cluster) -> Result<ProtectedSecret> {
    let created = post(cluster, 1, "/conclave.v1.Keys/CreateKey", &json!({}))?;
    let key = text(&created["keyId"]);

    let request = json!({"key": key, "plaintext": BASE64.encode(SECRET)});
    let encrypted = post(cluster, 2, "/conclave.v1.Crypto/Encrypt", &request)?;

    Ok(ProtectedSecret {
        protocol: "Connect",
        key,
        refusal: "failed_precondition",
        read: Box::new(move |cluster, node| {
            let request = json!({"ciphertext": encrypted["ciphertext"]});
            let response = post(cluster, node, "/conclave.v1.Crypto/Decrypt", &request)?;
            Ok(bytes(&response["plaintext"]))
        }),
    })
}

pub(super) fn transit(cluster: &Cluster) -> Result<ProtectedSecret> {
    post(cluster, 1, "/v1/transit/keys/vault", &json!({}))?;

    let request = json!({"plaintext": BASE64.encode(SECRET)});
    let encrypted = post(cluster, 2, "/v1/transit/encrypt/vault", &request)?;

    Ok(ProtectedSecret {
        protocol: "transit",
        key: "vault".to_owned(),
        refusal: "Disabled",
        read: Box::new(move |cluster, node| {
            let request = json!({"ciphertext": encrypted["data"]["ciphertext"]});
            let response = post(cluster, node, "/v1/transit/decrypt/vault", &request)?;
            Ok(bytes(&response["data"]["plaintext"]))
        }),
    })
}

pub(super) fn key_protect(cluster: &Cluster) -> Result<ProtectedSecret> {
    let instance =
        ["instance", "create", "ibm", "--preset", "soft-delete", "--enable-cooldown", "0s"];
    cluster.cli().ok(&instance)?;

    let root_key = json!({"name": "Root key", "extractable": false, "aliases": ["ibm"]});
    let created = post(cluster, 1, "/api/v2/keys", &json!({"resources": [root_key]}))?;

    let request = json!({"plaintext": BASE64.encode(SECRET)});
    let wrapped = post(cluster, 2, "/api/v2/keys/ibm/actions/wrap", &request)?;

    Ok(ProtectedSecret {
        protocol: "Key Protect",
        key: text(&created["resources"][0]["id"]),
        refusal: "KEY_ACTION_INVALID_STATE_ERR",
        read: Box::new(move |cluster, node| {
            let request = json!({"ciphertext": wrapped["ciphertext"]});
            let response = post(cluster, node, "/api/v2/keys/ibm/actions/unwrap", &request)?;
            Ok(bytes(&response["plaintext"]))
        }),
    })
}

pub(super) fn aws_kms(cluster: &Cluster) -> Result<ProtectedSecret> {
    let access_key = create_access_key(cluster)?;
    let created = call_aws(cluster, 1, &access_key, "CreateKey", &json!({}))?;
    let key = text(&created["KeyMetadata"]["KeyId"]);

    let request = json!({"KeyId": key, "Plaintext": BASE64.encode(SECRET)});
    let encrypted = call_aws(cluster, 2, &access_key, "Encrypt", &request)?;

    Ok(ProtectedSecret {
        protocol: "AWS KMS",
        key,
        refusal: "DisabledException",
        read: Box::new(move |cluster, node| {
            let request = json!({"CiphertextBlob": encrypted["CiphertextBlob"]});
            let response = call_aws(cluster, node, &access_key, "Decrypt", &request)?;
            Ok(bytes(&response["Plaintext"]))
        }),
    })
}

fn create_access_key(cluster: &Cluster) -> Result<CreateAccessKeyAnswer> {
    cluster.cli().ok(&["access-key", "create", "admin", "--out", "aws.credentials"])?;
    let profile = fs::read_to_string(cluster.dir().join("aws.credentials"))?;

    let setting = |name: &str| {
        let rest = profile.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        rest.trim_start_matches([' ', '=']).to_owned()
    };
    Ok(CreateAccessKeyAnswer {
        access_key_id: setting("aws_access_key_id"),
        secret: setting("aws_secret_access_key"),
        ..Default::default()
    })
}

fn call_aws(
    cluster: &Cluster,
    node: u32,
    access_key: &CreateAccessKeyAnswer,
    operation: &str,
    body: &Value,
) -> Result<Value> {
    let now_s = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
    let host = cluster.address(node);
    let signature = sigv4::sign(access_key, host, operation, body.to_string().as_bytes(), now_s);

    let mut headers = vec![("content-type", "application/x-amz-json-1.1")];
    headers.extend(signature.iter().map(|(name, value)| (*name, value.to_str().unwrap())));
    send(cluster, node, "/", &headers, body)
}

/// Posts with the administrator's token. Only Key Protect reads the header of the instance.
fn post(cluster: &Cluster, node: u32, path: &str, body: &Value) -> Result<Value> {
    let bearer = format!("Bearer {}", fs::read_to_string(cluster.token_file())?.trim());
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("bluemix-instance", "ibm"),
    ];
    send(cluster, node, path, &headers, body)
}

fn send(
    cluster: &Cluster,
    node: u32,
    path: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> Result<Value> {
    let body = body.to_string().into_bytes();
    let (status, response) =
        https::post_to(cluster, node, Ipv4Addr::LOCALHOST, path, headers, body)?;

    ensure(status < 300, || format!("{path}: {status} {response}"))?;
    Ok(serde_json::from_str(&response).unwrap_or_default())
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

fn bytes(base64: &Value) -> Vec<u8> {
    BASE64.decode(text(base64).as_bytes()).unwrap()
}
