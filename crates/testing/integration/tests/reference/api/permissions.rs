//! Finds out what each call requires, by sending it to a node as callers with fewer and fewer rights.

use crate::protocols::fixture::Node;
use crate::protocols::wrapping::PUBLIC_KEY;
use conclave_api::testing::TestCaller;
use conclave_core::access::roles::Action;
use data_encoding::BASE64;
use prost_reflect::MethodDescriptor;
use serde_json::{Value, json};

/// A well-formed request for each call: the fields under `*` that its message has, and then its own.
const REQUESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/reference/api/requests.json");

pub enum Requirement {
    Action(Action),
    /// Any valid credential. The result may depend on the caller's roles.
    Credential,
    /// A particular kind of certificate.
    Certificate,
    Nothing,
}

pub struct Prober {
    node: Node,
    requests: Value,
    /// Has a binding on the cluster, so that it can see every object, but the binding permits almost nothing.
    restricted: TestCaller,
    without_role: TestCaller,
}

impl Prober {
    pub async fn new() -> Prober {
        let (node, _) = Node::with_shares().await;
        let as_admin = async |call: &str, body: Value| {
            let response = post(&node, &node.admin, &format!("/conclave.v1.{call}"), &body).await;
            assert!(response["code"].is_null(), "{call}: {response}");
            response
        };
        let principal = async |name: &str| {
            as_admin("Access/CreatePrincipal", json!({"name": name})).await;
            let token = as_admin("Access/CreateToken", json!({"principal": name})).await;
            node.nobody.showing(token["secret"].as_str().unwrap())
        };
        let (restricted, without_role) = (principal("restricted").await, principal("none").await);
        let binding = json!({"principal": "restricted", "role": "Manager", "restriction": {"actions": ["Random"]}});
        as_admin("Access/BindNarrowedRole", binding).await;
        as_admin("Keys/CreateKey", json!({"alias": "orders"})).await;
        let encrypted = as_admin("Crypto/Encrypt", json!({"key": "orders"})).await;
        let requests = std::fs::read_to_string(REQUESTS)
            .unwrap()
            .replace("$CIPHERTEXT", encrypted["ciphertext"].as_str().unwrap())
            .replace("$PUBLIC_KEY", PUBLIC_KEY)
            .replace("$32_BYTES", &BASE64.encode(&(200..232).collect::<Vec<u8>>()))
            .replace("$64_BYTES", &BASE64.encode(&[7; 64]));
        let requests = serde_json::from_str(&requests).unwrap();
        Prober { node, requests, restricted, without_role }
    }

    pub async fn requirement(&self, call: &MethodDescriptor) -> Requirement {
        for caller in [&self.restricted, &self.without_role] {
            let error = self.error(call, caller).await;
            if error["reason"] == "PERMISSION_DENIED" {
                let action = error["metadata"]["action"].as_str();
                return action.map_or(Requirement::Certificate, |it| {
                    Requirement::Action(it.parse().unwrap())
                });
            }
        }
        let error = self.error(call, &self.node.nobody).await;
        assert!(
            error["reason"] != "INVALID_ARGUMENT",
            "{} needs a well-formed request in {REQUESTS}: {error}",
            call.name()
        );
        match error["reason"] == "UNAUTHENTICATED" {
            true => Requirement::Credential,
            false => Requirement::Nothing,
        }
    }

    /// Returns the error of the call or of its first item, or null.
    async fn error(&self, call: &MethodDescriptor, caller: &TestCaller) -> Value {
        let fields = |name: &str| self.requests[name].as_object().cloned().unwrap_or_default();
        let mut request = fields("*");
        request.retain(|name, _| call.input().get_field_by_json_name(name).is_some());
        request.extend(fields(call.name()));
        if call.is_server_streaming() {
            let json = Value::Object(request).to_string();
            let body = [&[0][..], &(json.len() as u32).to_be_bytes(), json.as_bytes()].concat();
            let head = http::Request::post(super::route(call))
                .header("content-type", "application/connect+json");
            let reply = self.node.send(caller, head, str::from_utf8(&body).unwrap()).await;
            let first: Value = serde_json::Deserializer::from_slice(&reply.0.body()[5..])
                .into_iter()
                .next()
                .unwrap()
                .unwrap();
            return first["error"]["details"][0]["debug"].clone();
        }
        let response = post(&self.node, caller, &super::route(call), &Value::Object(request)).await;
        match response.get("results") {
            Some(results) => results[0]["refused"].clone(),
            None => response["details"][0]["debug"].clone(),
        }
    }
}

async fn post(node: &Node, caller: &TestCaller, route: &str, body: &Value) -> Value {
    let head = http::Request::post(route).header("content-type", "application/json");
    node.send(caller, head, &body.to_string()).await.json()
}
