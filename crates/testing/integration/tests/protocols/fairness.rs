//! One tenant's long calls do not make another's wait.

use crate::protocols::fixture::Node;
use conclave_api::testing::TestCaller;
use futures::future::join_all;
use serde_json::{Value, json};
use std::cell::Cell;

async fn call(node: &Node, who: &TestCaller, rpc: &str, body: &Value) {
    let head = http::Request::post(format!("/conclave.v1.{rpc}"))
        .header("content-type", "application/json");
    node.send(who, head, &body.to_string()).await.is(200);
}

#[tokio::test]
async fn a_call_overtakes_the_batches_and_searches_that_came_before_it() {
    let node = Node::new().await;
    for number in 0..200 {
        node.admin.key(&format!("key-{number}")).await;
    }
    let quiet = node.admin.colleague("quiet", "Reader").await;
    let item = json!({"key": "key-0"});

    for (rpc, body) in [
        ("Crypto/BatchEncrypt", json!({"items": vec![&item; 100]})),
        ("Keys/ListKeys", json!({"text": "nowhere"})),
    ] {
        let finished = Cell::new(0);
        let noise = join_all((0..20).map(async |_| {
            call(&node, &node.admin, rpc, &body).await;
            finished.update(|count| count + 1);
        }));
        let overtaking = async {
            tokio::task::yield_now().await;
            call(&node, &quiet, "Crypto/BatchEncrypt", &json!({"items": [item, item]})).await;
            finished.get()
        };

        let (_, finished_earlier) = tokio::join!(noise, overtaking);
        assert!(finished_earlier < 5, "{rpc}: {finished_earlier}");
    }
}
