//! Which objects the items of a KMIP request select, and what remains of a batch that fails.

mod locate;
mod names;
mod undo;

use super::fixture::Node;
use super::kmip_client::{self, AES, SYMMETRIC_KEY, attribute, batch_item, template};
use conclave_api::testing::TestCaller;
use conclave_kmip::Operation;
use conclave_proto::v1;
use serde_json::{Value, json};

const CONTINUE: &str = "enum:1";

/// A client with a home ring.
struct Client {
    node: Node,
    caller: TestCaller,
}

impl Client {
    async fn with_role(role: &str) -> Self {
        Self::on(Node::new().await, role).await
    }

    async fn on(node: Node, role: &str) -> Self {
        let caller = node.admin.colleague("db", role).await;
        let home = v1::SetHomeRingRequest {
            principal: "db".into(),
            ring: "default".into(),
            ..Default::default()
        };
        node.admin.set_home_ring(home).await.unwrap();
        Self { node, caller }
    }

    async fn batch(&self, option: &str, items: &[Value]) -> Vec<Value> {
        kmip_client::send_batch(&self.node, self.caller.secret(), option, items).await
    }

    /// Runs an item that must succeed, and returns the identifiers in its response.
    async fn run(&self, item: Value) -> Value {
        self.node.cluster.clock.advance_ms(1_000);
        let mut results = self.batch(CONTINUE, &[item]).await;
        assert_eq!(outcomes(&results), "ok", "{results:?}");
        results[0]["ResponsePayload"]["UniqueIdentifier"].take()
    }
}

/// Summarizes each result in a word.
fn outcomes(results: &[Value]) -> String {
    let words: Vec<_> = results.iter().map(outcome).collect();
    words.join(" ")
}

fn outcome(result: &Value) -> &str {
    match (result["ResultStatus"].as_str(), result["ResultReason"].as_str()) {
        (Some("enum:0"), None) => "ok",
        (Some("enum:3"), None) => "undone",
        (_, Some("enum:1")) => "not-found",
        (_, Some("enum:6" | "enum:7")) => "invalid",
        (_, Some("enum:5" | "enum:8" | "enum:16")) => "unsupported",
        (_, Some("enum:256")) => "failed",
        (_, other) => other.unwrap(),
    }
}

fn named(name: &str) -> Value {
    attribute("Name", json!({"NameValue": name, "NameType": "enum:1"}))
}

fn create(attributes: &[Value]) -> Value {
    let mut template = template(AES, 256);
    template["Attribute"].as_array_mut().unwrap().extend_from_slice(attributes);
    batch_item(
        Operation::Create,
        json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": template}),
    )
}

fn locate(attributes: &[Value]) -> Value {
    batch_item(Operation::Locate, json!({"Attribute": attributes}))
}

/// Returns an operation on the ID placeholder.
fn bare(operation: Operation) -> Value {
    batch_item(operation, json!({}))
}
