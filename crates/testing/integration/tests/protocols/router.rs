//! Which front end serves a request, and what a disabled one responds.

use crate::protocols::fixture::{Node, Reply};
use conclave_front::{Connect, FrontEnd};
use conclave_key_protect::KeyProtect;
use http::Request;

const SETTINGS: [&str; 3] = ["console.enabled", "key_protect.enabled", "json.enabled"];
const LIST_KEYS: &str = "/conclave.v1.Keys/ListKeys";

async fn get(node: &Node, path: &str) -> Reply {
    node.send(&node.admin, Request::get(path).header("bluemix-instance", "default"), "").await
}

/// Sends an empty gRPC message.
async fn grpc(node: &Node, path: &str) -> Reply {
    let request = Request::post(path).header("content-type", "application/grpc+proto");
    node.send(&node.admin, request, "\0\0\0\0\0").await
}

#[tokio::test]
async fn each_path_reaches_its_front_end() {
    let node = Node::new().await;
    get(&node, "/console/sign-in").await.is(200).has("<h1>Sign in</h1>");
    get(&node, "/api/v2/keys").await.is(200).has("collectionTotal");
    get(&node, "/identity/token").await.is(404).has("PATH_NOT_FOUND_ERR");
    get(&node, "/openapi.json").await.is(200).has("\"openapi\"");
    for path in ["/", "/consoles", "/api/v2", "/identity/token/x"] {
        get(&node, path).await.is(404).has("unknown path");
    }
}

#[tokio::test]
async fn a_browser_at_the_root_is_sent_to_the_console() {
    let node = Node::new().await;
    let request = Request::get("/").header("accept", "text/html,*/*");
    assert_eq!(node.send(&node.nobody, request, "").await.is(303).header("location"), "/console");
}

#[tokio::test]
async fn the_first_match_wins_and_no_match_is_not_found() {
    let mut node = Node::new().await;
    let clock = node.cluster.clock.clone();
    let key_protect = || -> Box<dyn FrontEnd> { Box::new(KeyProtect::new(clock.clone())) };
    node.router = node.cluster.nodes[0].router(vec![Box::new(Connect::default()), key_protect()]);
    get(&node, "/api/v2/keys").await.is(404).has("unknown path");
    node.router = node.cluster.nodes[0].router(vec![key_protect()]);
    assert_eq!(get(&node, "/openapi.json").await.is(404).text(), "Not found.\n");
}

#[tokio::test]
async fn grpc_never_reaches_a_front_end() {
    for off in [&[][..], &SETTINGS] {
        let node = Node::without(off).await;
        assert_eq!(grpc(&node, LIST_KEYS).await.header("grpc-status"), "0");
        for path in ["/console/sign-in", "/api/v2/keys", "/identity/token"] {
            assert_eq!(grpc(&node, path).await.header("grpc-status"), "12", "{path}");
        }
    }
}

#[tokio::test]
async fn a_disabled_front_end_names_its_setting_and_leaves_the_others_working() {
    let working = ["/console/sign-in", "/api/v2/keys", "/openapi.json"];
    let more = [
        ["/console", "/console/assets/icon.svg"],
        ["/identity/token", "/oidc/token"],
        [LIST_KEYS, "/"],
    ];
    for (at, setting) in SETTINGS.into_iter().enumerate() {
        let node = Node::without(&[setting]).await;
        for path in more[at].into_iter().chain([working[at]]) {
            let reply = get(&node, path).await.is(404);
            assert_eq!(
                reply.text(),
                format!("Not found: this node runs with {setting} = false.\n")
            );
            assert_eq!(reply.header("content-type"), "text/plain; charset=utf-8");
        }
        for path in working.into_iter().filter(|path| *path != working[at]) {
            get(&node, path).await.is(200);
        }
    }
}
