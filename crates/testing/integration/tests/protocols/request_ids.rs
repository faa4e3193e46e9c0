//! The request ID that a client sees is in the audit records of its changes, key uses and refusals.

use crate::protocols::aws_client;
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::FakeJournal;
use conclave_core::audit::journal::DataPlaneRecord;
use conclave_proto::v1;
use http::Request;
use serde_json::json;

const CORRELATION: &str = "correlation-id";

async fn changes(node: &Node, request: &str) -> Vec<v1::AuditRecord> {
    let search = v1::ListAuditRequest { request: request.into(), ..Default::default() };
    node.admin.list_audit(search).await.unwrap().records
}

/// Takes the only record of `log`, and checks its request ID and credential.
#[track_caller]
fn only_record(log: &FakeJournal, request: &str, credential: &str) -> DataPlaneRecord {
    let [record] = log.take().try_into().unwrap();
    assert_eq!(record.request.unwrap().to_string(), request);
    assert_eq!(record.details.credential.as_ref().unwrap().id.to_string(), credential);
    record
}

async fn admin_token(node: &Node) -> String {
    node.admin.get_caller(Default::default()).await.unwrap().token.unwrap().id
}

#[tokio::test]
async fn records_have_the_request_id_and_the_access_key_of_aws() {
    let node = Node::with_shares().await.0;
    let request = v1::CreateAccessKeyRequest { principal: "admin".into(), ..Default::default() };
    let access_key = node.admin.create_access_key(request).await.unwrap();
    let (key, token) = (node.admin.key("orders").await, access_key.token.clone().unwrap().id);
    let id = |reply: Reply| reply.header("x-amzn-requestid").to_owned();
    let send = async |operation, body| aws_client::send(&node, &access_key, operation, body).await;
    let hello = json!({"KeyId": key, "Plaintext": "aGVsbG8="});

    let used = id(send("Encrypt", hello.clone()).await.is(200));
    only_record(&node.cluster.nodes[0].journal, &used, &token);
    let absent = json!({"KeyId": "alias/absent"});
    only_record(&node.refusals, &id(send("DescribeKey", absent).await.is(400)), &token);
    let disabled = id(send("DisableKey", json!({"KeyId": key})).await.is(200));
    let [record] = changes(&node, &disabled).await.try_into().unwrap();
    assert_eq!([&record.action, &record.request_id], ["DisableKey", &disabled]);
    assert_eq!([&record.credential, &record.access_key_id], [&token, &access_key.access_key_id]);
    let search =
        v1::ListAuditRequest { credential: access_key.access_key_id.clone(), ..Default::default() };
    assert_eq!(node.admin.list_audit(search).await.unwrap().records, [record]);

    // The SDK repeats a call whose response was lost, and the application sees only the second response.
    let create = || send("CreateKey", json!({"Description": "retry"}));
    create().await.is(200);
    assert_eq!(changes(&node, &id(create().await.is(200))).await.len(), 1);

    let revoke = v1::RevokeTokenRequest { token_id: token.clone(), ..Default::default() };
    node.admin.revoke_token(revoke).await.unwrap();
    only_record(&node.refusals, &id(send("Encrypt", hello).await.is(400)), &token);
}

#[tokio::test]
async fn all_records_of_a_transit_request_have_its_request_id() {
    let node = Node::with_shares().await.0;
    let request = Request::put("/v1/transit/encrypt/orders");
    let reply =
        node.send(&node.admin, request, r#"{"plaintext": "aGVsbG8="}"#).await.is(200).json();
    let id = reply["request_id"].as_str().unwrap();
    let [created] = changes(&node, id).await.try_into().unwrap();
    assert_eq!(created.action, "CreateKey");
    let used = node.cluster.nodes[0].journal.take().pop().unwrap();
    assert_eq!(used.request.unwrap().to_string(), id);
    assert_eq!(used.details.credential.unwrap().id.to_string(), admin_token(&node).await);
}

#[tokio::test]
async fn records_have_the_correlation_id_of_key_protect_whoever_chose_it() {
    let node = Node::with_shares().await.0;
    let (key, token) = (node.admin.key("orders").await, admin_token(&node).await);
    let uuid = "0b5e4f2a-6c1d-4e7b-9a3f-2d8c5b1e7f40";
    for (given, text) in [(None, None), (Some(uuid), None), (Some("order 17"), Some("order 17"))] {
        let send = async |path: String| {
            let mut request =
                Request::post(format!("/api/v2/{path}")).header("bluemix-instance", "default");
            if let Some(given) = given {
                request = request.header(CORRELATION, given);
            }
            let reply = node.send(&node.admin, request, "{}").await;
            assert!(given.is_none_or(|given| reply.header(CORRELATION) == given));
            reply
        };
        let ring = send(format!("key_rings/ring-{}", given.map_or(0, str::len))).await.is(201);
        let [change] = changes(&node, ring.header(CORRELATION)).await.try_into().unwrap();
        assert_eq!(
            [&change.action[..], &change.correlation_id],
            ["CreateRing", text.unwrap_or("")]
        );
        let id = |reply: Reply| {
            text.map_or(reply.header(CORRELATION), |_| &change.request_id).to_owned()
        };
        let wrapped = id(send(format!("keys/{key}/actions/wrap")).await.is(200));
        let used = only_record(&node.cluster.nodes[0].journal, &wrapped, &token);
        let missing = id(send("keys/absent/actions/disable".into()).await.is(404));
        let refused = only_record(&node.refusals, &missing, &token);
        for record in [used, refused] {
            assert_eq!(record.details.correlation_id.as_deref(), text);
        }
    }
}
