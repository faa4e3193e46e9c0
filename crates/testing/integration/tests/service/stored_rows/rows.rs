//! The rows of one tenant, and the ways in which an application reads and finds them.

use crate::protocols::fixture::Node;
use conclave_api::testing::TestCaller;
use serde_json::{Value, json};

const PLAINTEXT: &str = "YW5u";
const ASSOCIATED_DATA: &str = "dGVuYW50";
const CONTEXT: &str = "c2hvcA==";

/// What version 1 of the key `orders` has returned.
pub(super) struct Rows<'a> {
    node: &'a Node,
    app: TestCaller,
    /// Each read, with its request and the value that its response must contain.
    reads: Vec<(&'static str, Value, Value)>,
}

impl<'a> Rows<'a> {
    /// Writes the rows, and leaves the key with format 2.
    pub(super) async fn write(node: &'a Node, app: TestCaller) -> Self {
        let mut rows = Self { node, app, reads: Vec::new() };
        let remote =
            rows.call("Encrypt", of_tenant(json!({"plaintext": PLAINTEXT}))).await.unwrap();
        let request = of_tenant(json!({"ciphertext": remote["ciphertext"]}));
        rows.reads.push(("Decrypt", request, PLAINTEXT.into()));

        for format in [1, 2] {
            let setting = json!({"key": "orders", "messageFormat": format});
            super::manage(node, "SetMessageFormat", setting).await;
            let message = rows.call("GenerateMessageKey", of_tenant(json!({}))).await.unwrap();
            let request = of_tenant(json!({"header": message["header"]}));
            rows.reads.push(("DecryptMessageKey", request, message["plaintext"].clone()));
        }

        let index = of_tenant(json!({"column": "email", "plaintext": PLAINTEXT}));
        let derive = json!({"items": [of_tenant(json!({"purpose": "BRANCH_KEY_PURPOSE_DERIVE"}))]});
        for (method, request, place) in [
            ("ComputeIndex", index, "/indexValue"),
            ("GetBranchKeys", derive, "/results/0/derived/versions/0/plaintext"),
        ] {
            let answer = rows.call(method, request.clone()).await.unwrap();
            rows.reads.push((method, request, answer.pointer(place).unwrap().clone()));
        }
        rows
    }

    /// Returns what [`Self::read`] finds in a state of the table.
    pub(super) fn expectation(state: &str) -> [&str; 5] {
        let (decryption, lookup, branch_key) = match state {
            "cached" => ("found", "found", "found"),
            "calls" => ("found", "found", "message keys"),
            "approvals" => ("APPROVAL_REQUIRED", "APPROVAL_REQUIRED", "message keys"),
            "retired" => ("VERSION_STATE", "missed", "missed"),
            "other-key" => ("CIPHERTEXT_WRONG_KEY", "missed", "message keys"),
            reason => (reason, reason, reason),
        };

        [decryption, decryption, decryption, lookup, branch_key]
    }

    /// Decrypts the three ciphertexts, looks the value up, and fetches the derived branch key.
    pub(super) async fn read(&self) -> Vec<String> {
        let mut results = Vec::new();
        for (method, request, wanted) in &self.reads {
            let answer = self.call(method, request.clone()).await;
            results.push(answer.map_or_else(|reason| reason, |answer| describe(answer, wanted)));
        }
        results
    }

    async fn call(&self, method: &str, request: Value) -> Result<Value, String> {
        super::call(self.node, &self.app, &format!("Crypto/{method}"), request).await
    }
}

fn of_tenant(mut request: Value) -> Value {
    request["key"] = "orders".into();
    request["associatedData"] = ASSOCIATED_DATA.into();
    request["context"] = CONTEXT.into();
    request
}

fn describe(mut answer: Value, wanted: &Value) -> String {
    // A lookup uses only `lookupValues`.
    answer["indexValue"].take();

    let item = &answer["results"][0];
    let result = match item["refused"]["reason"].as_str() {
        Some(reason) => reason,
        None if item["useMessageKeys"].is_object() => "message keys",
        None if answer.to_string().contains(wanted.as_str().unwrap()) => "found",
        None => "missed",
    };
    result.to_owned()
}
