//! The operation that a front end's client has asked for, in audit records and under a quota. `least_privilege/one_request.rs`
//! goes through all operations.

use crate::protocols::aws_client;
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::{TestCaller, reason};
use conclave_proto::v1;
use http::Request;
use serde_json::{Value, json};

const HELLO: &str = "aGVsbG8=";

async fn transit(node: &Node, who: &TestCaller, path: &str, body: &Value) -> Reply {
    node.send(who, Request::put(format!("/v1/transit/{path}")), &body.to_string()).await
}

/// Takes the node's records of uses and rejected calls, as `OPERATION ACTION OUTCOME`.
fn records(node: &Node) -> Vec<String> {
    let all = [node.cluster.nodes[0].journal.take(), node.refusals.take()].concat();
    let lines = all.iter().map(|record| {
        let ((action, reason), operation) = (record.names(), &record.details.client_operation);
        format!("{} {action} {}", operation.as_deref().unwrap_or("native"), reason.unwrap_or("ok"))
    });
    lines.collect()
}

async fn changes(node: &Node, action: &str) -> Result<Vec<v1::AuditRecord>, tonic::Status> {
    let search = v1::ListAuditRequest { action: action.into(), ..Default::default() };
    Ok(node.admin.list_audit(search).await?.records)
}

async fn set_quota(node: &Node, calls: u32) {
    let (instance, calls_per_second) = ("default".into(), Some(calls));
    let quota = v1::SetQuotaRequest { instance, calls_per_second, ..Default::default() };
    node.admin.set_quota(quota).await.unwrap();
}

#[tokio::test]
async fn a_batch_passes_whole_and_later_requests_wait_until_its_items_are_paid() {
    let node = Node::with_shares().await.0;
    set_quota(&node, 2).await;
    let item = json!({"plaintext": HELLO});
    let batch = json!({"batch_input": vec![&item; 10]});
    // The batch also creates its key.
    transit(&node, &node.admin, "encrypt/orders", &batch).await.is(200).lacks("\"error\"");
    assert_eq!(records(&node), ["transit:Encrypt Encrypt ok"; 10]);
    node.cluster.clock.advance_ms(4_499);
    transit(&node, &node.admin, "encrypt/orders", &batch).await.is(429);
    assert_eq!(records(&node), ["transit:Encrypt Encrypt RATE_LIMITED"]);
    node.cluster.clock.advance_ms(1);
    transit(&node, &node.admin, "encrypt/orders", &item).await.is(200);
    transit(&node, &node.admin, "encrypt/orders", &item).await.is(429);
}

#[tokio::test]
async fn a_quota_that_is_set_during_a_request_does_not_stop_it() {
    let node = Node::with_shares().await.0;
    let other = node.clone();
    *node.cluster.after_next_commit.lock() = Some(Box::pin(async move {
        set_quota(&other, 1).await;
        other.admin.look("orders").await.unwrap();
    }));
    let hello = json!({"plaintext": HELLO});
    transit(&node, &node.admin, "encrypt/orders", &hello).await.is(200);
    transit(&node, &node.admin, "encrypt/orders", &hello).await.is(429);
}

#[tokio::test]
async fn no_header_makes_a_native_call_part_of_a_request() {
    let node = Node::with_shares().await.0;
    node.admin.key("orders").await;
    set_quota(&node, 1).await;
    let body = json!({"key": "orders", "plaintext": HELLO}).to_string();
    for (status, outcome) in [(200, "ok"), (429, "RATE_LIMITED")] {
        let request = Request::post("/conclave.v1.Crypto/Encrypt")
            .header("content-type", "application/json")
            .header("x-amz-target", "TrentService.Decrypt")
            .header("amz-sdk-invocation-id", "0b5e4f2a-6c1d-4e7b-9a3f-2d8c5b1e7f40")
            .header("x-conclave-request-id", "0b5e4f2a-6c1d-4e7b-9a3f-2d8c5b1e7f40");
        node.send(&node.admin, request, &body).await.is(status);
        assert_eq!(records(&node), [format!("native Encrypt {outcome}")]);
    }
}

#[tokio::test]
async fn a_request_that_is_refused_on_the_way_is_recorded_as_its_operation() {
    let node = Node::with_shares().await.0;
    let rita = node.admin.colleague("rita", "Reader").await;
    let hello = json!({"plaintext": HELLO});
    let large = json!({"batch_input": vec![&hello; 100]});
    let unknown_caller = node.nobody.showing("wrong");
    for (who, body, status, reason) in [
        (&rita, &hello, 403, "PERMISSION_DENIED"),
        (&unknown_caller, &large, 403, "UNAUTHENTICATED"),
        (&node.nobody, &hello, 403, "UNAUTHENTICATED"),
        (&node.admin, &json!([]), 400, "INVALID_ARGUMENT"),
    ] {
        transit(&node, who, "encrypt/new", body).await.is(status);
        assert_eq!(records(&node), [format!("transit:Encrypt Encrypt {reason}")]);
    }
    transit(&node, &node.admin, "config/keys", &json!({"disable_upsert": true})).await.is(200);
    transit(&node, &node.admin, "encrypt/new", &hello).await.is(400);
    assert_eq!(records(&node), ["transit:Encrypt Encrypt NOT_FOUND"]);

    let unsigned = Request::post("/").header("x-amz-target", "TrentService.Sign");
    node.send(&node.nobody, unsigned, "{}").await.is(400);
    assert_eq!(records(&node), ["aws-kms:Sign Sign UNAUTHENTICATED"]);
    for (operation, action) in
        [("GetCallerIdentity", "GetCaller"), ("AssumeRoleWithWebIdentity", "LogIn")]
    {
        let form = Request::post("/").header("content-type", "application/x-www-form-urlencoded");
        node.send(&node.nobody, form, &format!("Action={operation}")).await.is(400);
        assert_eq!(records(&node), [format!("aws-sts:{operation} {action} UNAUTHENTICATED")]);
    }
}

#[tokio::test]
async fn a_search_finds_a_change_by_its_action_and_by_the_clients_operation() {
    let node = Node::new().await;
    let request = v1::CreateAccessKeyRequest { principal: "admin".into(), ..Default::default() };
    let who = node.admin.create_access_key(request).await.unwrap();
    let key = node.admin.key("orders").await;
    let tags = json!({"KeyId": key, "Tags": [{"TagKey": "team", "TagValue": "a"}]});
    aws_client::send(&node, &who, "TagResource", tags).await.is(200);
    aws_client::send(&node, &who, "UntagResource", json!({"KeyId": key, "TagKeys": ["team"]}))
        .await
        .is(200);
    assert_eq!(changes(&node, "UpdateKey").await.unwrap().len(), 2);
    let [tagged] = changes(&node, "aws-kms:tagresource").await.unwrap().try_into().unwrap();
    assert_eq!(
        [&tagged.action, &tagged.about["client_operation"]],
        ["UpdateKey", "aws-kms:TagResource"]
    );
    for (wrong, advice) in [("aws:Encrypt", "aws-kms"), ("transit:", "aws-kms:Encrypt")] {
        let refused = changes(&node, wrong).await.unwrap_err();
        assert!(
            reason(&refused) == "INVALID_ARGUMENT" && refused.message().contains(advice),
            "{refused}"
        );
    }
}
