//! Checks that every RPC responds identically over JSON and gRPC. Two clusters with the same random seed receive the
//! same requests, one over each protocol.

use super::HttpFrontend;
use crate::testing::{FakeCluster, TestCaller};
use conclave_core::audit::journal::JournalRecord;
use conclave_proto::PUBLIC_DESCRIPTORS;
use conclave_proto::v1::{RandomAnswer, RandomRequest};
use data_encoding::BASE64_NOPAD;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    Value,
};
use serde::de::DeserializeSeed;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tonic::body::Body;
use tonic::codegen::Bytes;
use tonic::{Code, Status};
use tonic_types::pb::ErrorInfo;
use tower::ServiceExt;
use uuid::Uuid;

/// A test cluster with its HTTP front end and an admin client.
struct ProtocolTestCluster {
    front: HttpFrontend,
    admin: TestCaller,
    cluster: Arc<FakeCluster>,
}

impl ProtocolTestCluster {
    async fn new() -> ProtocolTestCluster {
        let (cluster, admin, _) = FakeCluster::unsealed(1).await;
        let node = &cluster.nodes[0];
        let front = HttpFrontend::new(crate::routes(&node.services(), node.journal.clone()));
        ProtocolTestCluster { front, admin, cluster }
    }

    async fn ask(&self, path: &str, kind: &str, body: Vec<u8>) -> Response<Body> {
        let (metadata, extensions, ()) = self.admin.request(()).into_parts();
        let mut request = Request::builder().method("POST").uri(path);
        *request.headers_mut().unwrap() = metadata.into_headers();
        *request.extensions_mut().unwrap() = convert(extensions);
        let request = request.header("content-type", kind);
        let body = Body::new(Full::new(Bytes::from(body)));
        self.front.clone().oneshot(request.body(body).unwrap()).await.unwrap()
    }

    /// Returns the side effects of a call: the replicated log and the data-plane audit records.
    fn traces(&self) -> (String, Vec<JournalRecord>) {
        let entries = format!("{:?}", self.cluster.entries_after(0));
        (entries, self.cluster.nodes[0].journal.take())
    }
}

fn convert(extensions: tonic::Extensions) -> http::Extensions {
    let mut converted = http::Extensions::new();
    if let Some(peer) = extensions.get::<conclave_service::access::peer_identity::PeerIdentity>() {
        converted.insert(peer.clone());
    }
    converted
}

/// The code, message and details of an error.
type ComparableError = (Code, String, Vec<String>);

/// Formats an error detail for comparison. Metadata entries are sorted, because their order is arbitrary.
fn detail(kind: &str, value: &[u8]) -> String {
    match ErrorInfo::decode(value) {
        Ok(info) if kind == "google.rpc.ErrorInfo" => {
            let facts: BTreeMap<_, _> = info.metadata.into_iter().collect();
            format!("{} {facts:?}", info.reason)
        }
        _ => format!("{kind} {value:?}"),
    }
}

async fn by_grpc(
    side: &ProtocolTestCluster,
    method: &MethodDescriptor,
    message: &DynamicMessage,
) -> Result<DynamicMessage, ComparableError> {
    let encoded = message.encode_to_vec();
    let length = u32::try_from(encoded.len()).unwrap().to_be_bytes();
    let body = [&[0][..], &length, &encoded].concat();
    let (parts, body) = side.ask(&path_of(method), "application/grpc", body).await.into_parts();
    let body = body.collect().await.unwrap();
    let trailers = body.trailers().cloned().unwrap_or_default();
    let status = |headers: &HeaderMap| Status::from_header_map(headers);
    let failed = status(&parts.headers).or(status(&trailers)).filter(|it| it.code() != Code::Ok);
    match failed {
        Some(status) => {
            let all = tonic_types::Status::decode(status.details()).unwrap().details;
            let name = |url: &str| url.trim_start_matches("type.googleapis.com/").to_owned();
            let details = all.iter().map(|it| detail(&name(&it.type_url), &it.value)).collect();
            Err((status.code(), status.message().to_owned(), details))
        }
        None => Ok(DynamicMessage::decode(method.output(), &body.to_bytes()[5..]).unwrap()),
    }
}

async fn by_json(
    side: &ProtocolTestCluster,
    method: &MethodDescriptor,
    message: &DynamicMessage,
) -> Result<DynamicMessage, ComparableError> {
    let body = serde_json::to_vec(message).unwrap();
    let (parts, body) = side.ask(&path_of(method), "application/json", body).await.into_parts();
    assert_eq!(parts.headers["content-type"], "application/json");
    let body = body.collect().await.unwrap().to_bytes();
    if parts.status == StatusCode::OK {
        let mut json = serde_json::Deserializer::from_slice(&body);
        return Ok(method.output().deserialize(&mut json).unwrap());
    }
    let refused: serde_json::Value = serde_json::from_slice(&body).unwrap();
    let (code, ..) =
        super::error_response::CODES.iter().find(|it| refused["code"] == it.1).unwrap();
    let detail = |it: &serde_json::Value| {
        let value = BASE64_NOPAD.decode(it["value"].as_str().unwrap().as_bytes()).unwrap();
        detail(it["type"].as_str().unwrap(), &value)
    };
    let details = refused["details"].as_array().unwrap().iter().map(detail).collect();
    Err((*code, refused["message"].as_str().unwrap().to_owned(), details))
}

fn path_of(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// The kind of values with which a generated request is populated.
#[derive(Clone, Copy, Debug, PartialEq)]
enum FieldValueStrategy {
    Nothing,
    /// Plausible values that a real caller would send.
    Fitting,
    /// Maximum numbers, and strings that resemble values of other types.
    Hostile,
}

fn filled(message: &MessageDescriptor, filling: FieldValueStrategy, depth: u32) -> DynamicMessage {
    let mut filled = DynamicMessage::new(message.clone());
    if filling == FieldValueStrategy::Nothing || depth > 3 {
        return filled;
    }
    if message.full_name() == "google.protobuf.Timestamp" {
        filled.set_field_by_name("seconds", Value::I64(1_900_000_000));
        return filled;
    }
    for field in message.fields() {
        let value = value(&field, filling, depth);
        let value = match value {
            value if field.is_list() => Value::List(vec![value]),
            value if field.is_map() => Value::Map(HashMap::from([(
                prost_reflect::MapKey::String("team".to_owned()),
                value,
            )])),
            value => value,
        };
        filled.set_field(&field, value);
    }
    filled
}

fn value(field: &FieldDescriptor, filling: FieldValueStrategy, depth: u32) -> Value {
    let is_hostile = filling == FieldValueStrategy::Hostile;
    let number = if is_hostile { u64::MAX } else { 86_400 };
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            value(&entry.map_entry_value_field(), filling, depth)
        }
        Kind::Message(message) => Value::Message(filled(&message, filling, depth + 1)),
        Kind::Enum(list) => Value::EnumNumber(if is_hostile { 99 } else { last_of(&list) }),
        Kind::Bool => Value::Bool(true),
        Kind::Bytes => Value::Bytes(vec![0xff; 32].into()),
        Kind::String if is_hostile => Value::String("\u{202e}\"}{\\\0\u{10ffff}../%00".to_owned()),
        Kind::String => Value::String(text(field.name())),
        Kind::Uint32 => Value::U32(number as u32),
        Kind::Uint64 => Value::U64(number),
        Kind::Int32 => Value::I32(number as i32),
        Kind::Int64 => Value::I64(number as i64),
        other => panic!("no call has a field like this yet: {other:?}"),
    }
}

fn last_of(list: &prost_reflect::EnumDescriptor) -> i32 {
    list.values().map(|value| value.number()).max().unwrap()
}

fn text(name: &str) -> String {
    match name {
        "request_id" => Uuid::from_u128(1 << 90).to_string(),
        "key" => "orders".to_owned(),
        "instance" | "ring" => "default".to_owned(),
        "principal" | "subject" => "admin".to_owned(),
        _ => format!("a-{}", name.replace('_', "-")),
    }
}

fn shown(answer: Result<DynamicMessage, ComparableError>) -> Result<String, ComparableError> {
    answer.map(|message| serde_json::to_string(&message).unwrap())
}

#[tokio::test]
async fn every_call_answers_over_json_what_it_answers_over_grpc() {
    let pool = DescriptorPool::decode(PUBLIC_DESCRIPTORS).unwrap();
    let methods: Vec<_> =
        pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect();
    let create = methods.iter().find(|method| method.name() == "CreateKey").unwrap();
    let mut done = 0;
    for method in &methods {
        let (grpc, json) = (ProtocolTestCluster::new().await, ProtocolTestCluster::new().await);
        let mut first = DynamicMessage::new(create.input());
        first.set_field_by_name("request_id", Value::String(Uuid::from_u128(1 << 91).to_string()));
        first.set_field_by_name("alias", Value::String("orders".to_owned()));
        let expected = shown(by_grpc(&grpc, create, &first).await);
        assert_eq!(shown(by_json(&json, create, &first).await), expected);
        for filling in
            [FieldValueStrategy::Nothing, FieldValueStrategy::Hostile, FieldValueStrategy::Fitting]
        {
            let message = filled(&method.input(), filling, 0);
            let expected = shown(by_grpc(&grpc, method, &message).await);
            let answer = shown(by_json(&json, method, &message).await);
            assert_eq!(answer, expected, "{} {filling:?}", path_of(method));
            assert_eq!(json.traces(), grpc.traces(), "{} {filling:?}", path_of(method));
            done += u32::from(expected.is_ok());
        }
    }
    assert!(done as usize > methods.len() / 2, "{done} of {} calls did something", methods.len());
}

/// Generated Connect clients send binary protobuf, but still receive errors as JSON.
#[tokio::test]
async fn a_body_may_be_the_message_itself() {
    let side = ProtocolTestCluster::new().await;
    let ask = |request: RandomRequest| {
        side.ask("/conclave.v1.Crypto/Random", "application/proto", request.encode_to_vec())
    };
    let answer = ask(RandomRequest { bytes: 16 }).await;
    assert_eq!(answer.status(), StatusCode::OK);
    assert_eq!(answer.headers()["content-type"], "application/proto");
    let body = answer.into_body().collect().await.unwrap().to_bytes();
    assert_eq!(RandomAnswer::decode(body).unwrap().bytes.len(), 16);

    let answer = ask(RandomRequest { bytes: u32::MAX }).await;
    assert_eq!(answer.status(), StatusCode::BAD_REQUEST);
    assert_eq!(answer.headers()["content-type"], "application/json");
    let broken = side.ask("/conclave.v1.Crypto/Random", "application/proto", vec![0xff]).await;
    assert_ne!(broken.status(), StatusCode::OK);
}

/// The error must explain the problem without echoing the offending value.
#[tokio::test]
async fn a_body_that_does_not_fit_is_explained() {
    let side = ProtocolTestCluster::new().await;
    let deep = format!("{}1{}", "[".repeat(5_000), "]".repeat(5_000));
    let cases = [
        (
            "{\"kye\": \"a\"}",
            "kye: there is no such field (did you mean key?); allowed: key, plaintext, associatedData",
        ),
        ("{\"key\": 7}", "key: a text is needed: \"…\""),
        ("{\"plaintext\": \"s3cr et\"}", "plaintext: bytes are needed, in base64"),
        ("[]", "body: an object is needed: { … }"),
        ("{\"key\": \"a\"", "body: the JSON is broken at line 1, column 11"),
        ("{} {}", "body: the JSON is broken at line 1, column 4"),
        (&deep, "body: the JSON is broken at line 1, column 128"),
    ];
    for (body, expected) in cases {
        let answer = side.ask("/conclave.v1.Crypto/Encrypt", "application/json", body.into()).await;
        assert_eq!(answer.status(), StatusCode::BAD_REQUEST);
        let body = answer.into_body().collect().await.unwrap().to_bytes();
        let refused: serde_json::Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(refused["message"], expected);
        assert_eq!(refused["details"][0]["debug"]["reason"], "INVALID_ARGUMENT");
    }
}

#[tokio::test]
async fn what_is_no_call_is_not_found() {
    let side = ProtocolTestCluster::new().await;
    let cases = [
        ("/conclave.v1.Keys/GetKy", "application/json", StatusCode::NOT_FOUND),
        ("/", "text/plain", StatusCode::NOT_FOUND),
        ("/conclave.v1.Keys/GetKey", "text/plain", StatusCode::UNSUPPORTED_MEDIA_TYPE),
        ("/openapi.json", "application/json", StatusCode::METHOD_NOT_ALLOWED),
    ];
    for (path, kind, expected) in cases {
        assert_eq!(side.ask(path, kind, b"{}".to_vec()).await.status(), expected, "{path}");
    }
}

/// `docs/openapi.json` must match the OpenAPI description that nodes serve.
#[test]
fn the_description_in_the_documentation_is_that_of_this_build() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/openapi.json");
    let kept = std::fs::read_to_string(file).unwrap_or_default();
    assert!(kept == conclave_proto::OPENAPI, "run `cargo protogen`");
}
