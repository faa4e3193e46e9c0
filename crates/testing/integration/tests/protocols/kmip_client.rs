//! Sends KMIP requests that are written in JSON, so that tests can treat them like those of the other protocols.
//!
//! A member's name is its tag, and an array repeats the tag. The prefixes `enum:`, `time:`, `interval:` and `bytes:` (Base64) give a
//! string another type than text.

use super::fixture::{Node, Reply};
use conclave_kmip::Operation;
use conclave_kmip::wire::{Item, Tag, Value as Ttlv};
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

pub const AES: &str = "enum:3";
pub const RSA: &str = "enum:4";
pub const CBC: &str = "enum:1";
pub const GCM: &str = "enum:9";
pub const SYMMETRIC_KEY: &str = "enum:2";

static TAGS: LazyLock<BTreeMap<String, Tag>> =
    LazyLock::new(|| (0x42_0001..=0x42_0124).map(Tag).map(|tag| (tag.to_string(), tag)).collect());

/// Sends one operation, with a token in place of a client certificate. `fields` is its payload, and may also have the
/// message's `ProtocolVersionMinor`, `MaximumResponseSize` and `MessageExtension`.
///
/// The reply holds the response's batch item. Its status is 200, 400 for a refusal, or 503 if the node is unavailable.
pub async fn send(node: &Node, token: &str, operation: &str, mut fields: Value) -> Reply {
    let operation = Operation::ALL.iter().find(|known| format!("{known:?}") == operation).unwrap();
    let mut take = |name: &str| fields.as_object_mut().unwrap().remove(name);
    let minor = take("ProtocolVersionMinor").unwrap_or(json!(4));
    let max_bytes = take("MaximumResponseSize");
    let extension = take("MessageExtension");
    let message = json!({
        "RequestHeader": {
            "ProtocolVersion": {"ProtocolVersionMajor": 1, "ProtocolVersionMinor": minor},
            "MaximumResponseSize": max_bytes,
            "BatchCount": 1,
        },
        "BatchItem": {
            "Operation": format!("enum:{}", number(*operation)),
            "RequestPayload": fields,
            "MessageExtension": extension,
        },
    });

    let request = to_ttlv(Tag::RequestMessage, &message)[0].encode();
    let (_, connection, ()) = node.nobody.request(()).into_parts();
    let new_client = || node.router.client(connection.clone()).with_token(token);
    let response = conclave_kmip::respond(&request, 0, &new_client).await;

    let result = to_json(Item::decode(&response.bytes).unwrap().find(Tag::BatchItem).unwrap());
    let status = match result["ResultStatus"] == "enum:0" {
        true => 200,
        false if response.is_node_unavailable => 503,
        false => 400,
    };
    Reply(http::Response::builder().status(status).body(result.to_string().into()).unwrap())
}

/// Returns an item for [`send_batch`].
pub fn batch_item(operation: Operation, payload: impl Into<Value>) -> Value {
    json!({"Operation": format!("enum:{}", number(operation)), "RequestPayload": payload.into()})
}

/// Sends several items with a Batch Error Continuation Option, and returns those of the response.
pub async fn send_batch(node: &Node, token: &str, option: &str, items: &[Value]) -> Vec<Value> {
    let header = json!({
        "ProtocolVersion": {"ProtocolVersionMajor": 1, "ProtocolVersionMinor": 4},
        "BatchErrorContinuationOption": option,
        "BatchCount": items.len(),
    });
    let message = json!({"RequestHeader": header, "BatchItem": items});

    let request = to_ttlv(Tag::RequestMessage, &message)[0].encode();
    let (_, connection, ()) = node.nobody.request(()).into_parts();
    let new_client = || node.router.client(connection.clone()).with_token(token);
    let response = conclave_kmip::respond(&request, 0, &new_client).await;

    Item::decode(&response.bytes).unwrap().all(Tag::BatchItem).map(to_json).collect()
}

pub fn attribute(name: &str, value: impl Into<Value>) -> Value {
    json!({"AttributeName": name, "AttributeValue": value.into()})
}

/// Returns the template of a key that the server generates.
pub fn template(algorithm: &str, bits: u32) -> Value {
    let algorithm = attribute("Cryptographic Algorithm", algorithm);
    json!({"Attribute": [algorithm, attribute("Cryptographic Length", bits)]})
}

/// Returns the attributes of an AES-256 key, for the native call `CreateObject`.
pub fn native_aes_attributes() -> Vec<Value> {
    vec![
        json!({"name": "Object Type", "text": "Symmetric Key", "fixed": true}),
        json!({"name": "Cryptographic Algorithm", "text": "AES", "fixed": true}),
        json!({"name": "Cryptographic Length", "integer": 256, "fixed": true}),
    ]
}

/// Returns the payload that registers an AES-256 key, which is given in Base64.
pub fn registration(material: &str) -> Value {
    let block = json!({
        "KeyFormatType": "enum:1",
        "KeyValue": {"KeyMaterial": format!("bytes:{material}")},
        "CryptographicAlgorithm": AES,
        "CryptographicLength": 256,
    });
    json!({"ObjectType": SYMMETRIC_KEY, "SymmetricKey": {"KeyBlock": block}})
}

/// Like [`registration`], for an Import under `identifier`.
pub fn import(identifier: &str, material: &str) -> Value {
    json!({"UniqueIdentifier": identifier, "SymmetricKey": registration(material)["SymmetricKey"]})
}

/// Returns the fields that encrypt or decrypt one block with a chosen IV.
pub fn one_block(mode: &str) -> Value {
    let block = format!("bytes:{}", BASE64.encode(&[7; 16]));
    json!({"CryptographicParameters": {"BlockCipherMode": mode}, "Data": block, "IvCounterNonce": block})
}

fn number(operation: Operation) -> u32 {
    match operation {
        Operation::Create => 0x01,
        Operation::CreateKeyPair => 0x02,
        Operation::Register => 0x03,
        Operation::ReKey => 0x04,
        Operation::Locate => 0x08,
        Operation::Get => 0x0A,
        Operation::GetAttributes => 0x0B,
        Operation::GetAttributeList => 0x0C,
        Operation::AddAttribute => 0x0D,
        Operation::ModifyAttribute => 0x0E,
        Operation::DeleteAttribute => 0x0F,
        Operation::Activate => 0x12,
        Operation::Revoke => 0x13,
        Operation::Destroy => 0x14,
        Operation::Query => 0x18,
        Operation::DiscoverVersions => 0x1E,
        Operation::Encrypt => 0x1F,
        Operation::Decrypt => 0x20,
        Operation::Import => 0x2A,
    }
}

fn to_ttlv(tag: Tag, json: &Value) -> Vec<Item> {
    let value = match json {
        Value::Null => return Vec::new(),
        Value::Array(values) => {
            return values.iter().flat_map(|value| to_ttlv(tag, value)).collect();
        }
        Value::Object(fields) => Ttlv::Structure(
            fields.iter().flat_map(|(name, value)| to_ttlv(TAGS[name], value)).collect(),
        ),
        Value::Bool(flag) => Ttlv::Boolean(*flag),
        Value::Number(number) => {
            let number = number.as_i64().unwrap();
            i32::try_from(number).map_or(Ttlv::LongInteger(number), Ttlv::Integer)
        }
        Value::String(text) => match text.split_once(':') {
            Some(("enum", number)) => Ttlv::Enumeration(number.parse().unwrap()),
            Some(("time", seconds)) => Ttlv::DateTime(seconds.parse().unwrap()),
            Some(("interval", seconds)) => Ttlv::Interval(seconds.parse().unwrap()),
            Some(("bytes", base64)) => Ttlv::Bytes(BASE64.decode(base64.as_bytes()).unwrap()),
            _ => Ttlv::Text(text.clone()),
        },
    };
    vec![Item(tag, value)]
}

fn to_json(item: &Item) -> Value {
    match &item.1 {
        Ttlv::Structure(fields) => {
            let member = |Item(tag, _): &Item| {
                let mut values: Vec<_> = item.all(*tag).map(to_json).collect();
                (tag.to_string(), if values.len() == 1 { values.remove(0) } else { values.into() })
            };
            let first_of_each = fields.chunk_by(|one, next| one.0 == next.0).map(|run| &run[0]);
            first_of_each.map(member).collect()
        }
        Ttlv::Integer(number) => json!(number),
        Ttlv::LongInteger(number) => json!(number),
        Ttlv::Interval(seconds) => json!(seconds),
        Ttlv::Boolean(flag) => json!(flag),
        Ttlv::Text(text) => json!(text),
        Ttlv::Enumeration(number) => format!("enum:{number}").into(),
        Ttlv::DateTime(seconds) => format!("time:{seconds}").into(),
        Ttlv::Bytes(bytes) | Ttlv::BigInteger(bytes) => {
            format!("bytes:{}", BASE64.encode(bytes)).into()
        }
    }
}
