//! Approvers see owners, roles and members, and not only IDs.

use crate::protocols::browser::Browser;
use crate::protocols::fixture::Node;
use conclave_api::testing::{TestCaller, fact};
use conclave_proto::v1;
use http::Request;
use serde_json::{Value, json};

/// Makes a call as `admin`, and returns the text of its response.
async fn call(node: &Node, path: &str, body: Value) -> String {
    let request =
        Request::post(format!("/conclave.v1.{path}")).header("content-type", "application/json");
    node.send(&node.admin, request, &body.to_string()).await.text().to_owned()
}

/// Returns the request that `response` names, as `reader` sees it.
async fn shown_to(reader: &TestCaller, response: &str) -> v1::Approval {
    let all = reader.list_approvals(Default::default()).await.unwrap().approvals;
    let named = all.into_iter().find(|request| response.contains(&request.id));
    let id = named.unwrap_or_else(|| panic!("no request in {response}")).id;

    reader.get_approval(v1::GetApprovalRequest { id }).await.unwrap().approval.unwrap()
}

#[tokio::test]
async fn a_request_says_whom_it_affects() {
    let node = Node::new().await;
    let admin = &node.admin;
    let mary = admin.colleague("mary", "Manager").await;
    admin.colleague("max", "Manager").await;
    let viewer = admin.colleague("vera", "Viewer").await;
    admin.ring("vault").await;
    admin.key("orders").await;
    admin.colleague_in("ring:default/vault", "app", "Decrypter").await;
    let token = admin.token("max", 3_600).await.unwrap().token.unwrap().id;
    let signing_key = conclave_testkit::signing::public(1);
    let encoded = data_encoding::BASE64.encode(&signing_key);
    call(&node, "Access/AddCredential", json!({"principal": "max", "signingKey": encoded})).await;
    call(&node, "Access/AddToGroup", json!({"group": "ops", "principal": "app"})).await;
    call(
        &node,
        "Access/BindRole",
        json!({"role": "Signer", "group": "ops", "scope": "key:orders"}),
    )
    .await;
    let policy =
        json!({"scope": "cluster", "actions": ["ManagePrincipals", "BindRole"], "approvers": 2});
    call(&node, "Approvals/SetApprovalPolicy", policy).await;

    let credential = format!("ed25519:{}", data_encoding::HEXLOWER.encode(&signing_key));
    let users = "app as Decrypter";
    for (path, body, description, context) in [
        (
            "Access/RevokeToken",
            json!({"tokenId": token}),
            "of the principal max",
            "Roles of max: Manager in cluster.",
        ),
        (
            "Access/RevokeCredential",
            json!({"id": credential}),
            "of the principal max",
            "Roles of max",
        ),
        (
            "Access/CreateToken",
            json!({"principal": "app"}),
            "for the principal app",
            r#"Decrypter in ring:default/vault, Signer in key:default/orders through the group "ops"."#,
        ),
        (
            "Access/BindRole",
            json!({"role": "Reader", "group": "ops"}),
            "Reader",
            r#"Members of the group "ops": app."#,
        ),
        (
            "Access/BindRole",
            json!({"role": "Reader", "principal": "max"}),
            "max",
            "Credentials of max: 2 tokens.",
        ),
        (
            "Access/AddToGroup",
            json!({"group": "ops", "principal": "vera"}),
            "vera",
            r#"Roles of the group "ops": Signer in key:default/orders."#,
        ),
        (
            "Access/SetHomeRing",
            json!({"principal": "vera", "ring": "vault"}),
            "key ring vault",
            users,
        ),
        ("Keys/UpdateKey", json!({"key": "orders", "ring": "vault"}), "key ring vault", users),
    ] {
        let response = call(&node, path, body).await;

        let shown = shown_to(&mary, &response).await;
        assert!(shown.description.contains(description), "{path}: {}", shown.description);
        assert!(shown.context.join(" ").contains(context), "{path}: {:?}", shown.context);

        // A Viewer sees the request, but may not list role bindings.
        assert!(shown_to(&viewer, &response).await.context.is_empty(), "{path}");
    }

    let id = fact(&admin.bind("Reader", "max").await.unwrap_err(), "approval");
    let browser = Browser::signed_in(&node, &mary).await;
    browser.get(&format!("/approvals/{id}")).await.has("Credentials of max: 2 tokens.");
}
