//! The client of a front end whose protocol is not HTTP.

use crate::protocols::fixture::Node;
use conclave_api::testing::TestCaller;
use conclave_formats::Reason;
use conclave_front::InProcessClient;
use conclave_proto::{rpc, v1};

/// Returns a client for the connection of `who`, whose errors are only their reasons.
fn client(node: &Node, who: &TestCaller) -> InProcessClient<Option<Reason>> {
    let (_, connection, ()) = who.request(()).into_parts();
    node.router.client(connection).with_errors(|error| error.reason())
}

#[tokio::test]
async fn the_certificate_of_the_connection_identifies_the_caller() {
    let node = Node::new().await;
    let (name, cert_san) = ("backups".to_owned(), "conclave://test/principal/backups".to_owned());
    let holder = TestCaller::with_certificate(&node.cluster.nodes[0], &cert_san);
    let principal = v1::CreatePrincipalRequest { name, cert_san, ..Default::default() };
    node.admin.create_principal(principal).await.unwrap();
    assert_eq!(client(&node, &holder).caller().await.unwrap().principal, "backups");
    let refused = client(&node, &node.nobody).caller().await.unwrap_err();
    assert_eq!(refused, Some(Reason::Unauthenticated));
}

#[tokio::test(start_paused = true)]
async fn a_mutation_is_repeated_only_under_a_request_id() {
    let node = Node::new().await;
    node.admin.key("orders").await;
    let mut admin = client(&node, &node.nobody).with_token(node.admin.secret());
    let rotation = || TestCaller::of_key("orders");
    node.lose_next_response();
    assert!(admin.change::<rpc::RotateKey>(rotation()).await.unwrap().replayed);

    let without_id = v1::KeyRequest { request_id: String::new(), ..rotation() };
    node.lose_next_response();
    let unknown = admin.call::<rpc::RotateKey>(without_id).await.unwrap_err();
    assert_eq!(unknown, Some(Reason::OutcomeUnknown));

    admin.derive_request_ids(|_, _| String::new());
    node.lose_next_response();
    let unknown = admin.change::<rpc::RotateKey>(rotation()).await.unwrap_err();
    assert_eq!(unknown, Some(Reason::OutcomeUnknown));
    assert_eq!(node.admin.look("orders").await.unwrap().primary_version, 4);
}
