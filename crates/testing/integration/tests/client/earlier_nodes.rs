//! Tests of requests that a node of release 0.2.0 would misread.

use conclave_client::{Client, Reason, v1};

use crate::client::common::{Node, Pki};

#[tokio::test]
async fn a_policy_with_security_keys_is_not_sent() {
    let pki = Pki::new();
    let node = Node::start(&pki, &[]);
    let builder = Client::builder().addr(node.addr.to_string()).ca_cert(pki.path("ca.pem"));

    let request = v1::SetApprovalPolicyRequest { security_keys: true, ..Default::default() };
    let error = builder.build().unwrap().set_approval_policy(request).await.unwrap_err();
    assert_eq!(error.reason, Reason::FeatureLevel);
    assert!(error.message.contains("security keys"), "{error}");
}
