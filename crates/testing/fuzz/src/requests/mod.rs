//! Targets for the API and each front end. An input is up to three requests of an Administrator to an in-memory node.

mod http_request;
mod node;

pub(crate) use http_request::HttpRequest;

use crate::input::{parts, runtime, split_once};
use conclave_api::testing::START_MS;
use http::HeaderValue;
use node::{Api, Node};
use std::cell::Cell;

/// How many inputs a node serves at most. Its audit log is in memory.
const INPUTS_PER_NODE: u32 = 1_000;

/// gRPC calls. The body is the message.
pub fn grpc(input: &[u8]) -> bool {
    serve(input, Api::Grpc, |_, request| {
        request.headers.insert("content-type", HeaderValue::from_static("application/grpc"));
        request.body =
            [&[0][..], &(request.body.len() as u32).to_be_bytes(), &request.body].concat();
    })
}

/// Calls over Connect and JSON.
pub fn json(input: &[u8]) -> bool {
    serve(input, Api::Json, |_, _| ())
}

/// Requests to Vault's transit API.
pub fn transit(input: &[u8]) -> bool {
    serve(input, Api::Transit, |_, _| ())
}

/// Requests to the API of IBM Key Protect.
pub fn key_protect(input: &[u8]) -> bool {
    serve(input, Api::KeyProtect, |_, _| ())
}

/// Requests to the AWS KMS API, with a valid signature. The path is the operation.
pub fn aws_kms(input: &[u8]) -> bool {
    serve(input, Api::AwsKms, |node, request| {
        let (operation, second) =
            (request.uri.path().trim_start_matches('/'), (START_MS / 1_000).cast_signed());
        let signed =
            conclave_bench::sigv4::sign(&node.access_key, "kms", operation, &request.body, second);
        for (name, value) in signed.into_iter().chain([("host", HeaderValue::from_static("kms"))]) {
            request.headers.insert(name, value);
        }
        request.uri = http::Uri::from_static("/");
    })
}

/// One KMIP request. Its batch can create an object, and use that through the ID placeholder.
pub fn kmip(input: &[u8]) -> bool {
    with_node(Api::Kmip, async |node| {
        let response = conclave_kmip::respond(input, 0, &|| node.client()).await;
        assert!(response.bytes.len() < 2 * conclave_kmip::limits::MAX_RESPONSE_BYTES);
        response.problem.is_none()
    })
}

/// Pages and forms of the console, in a session.
pub fn console(input: &[u8]) -> bool {
    serve(input, Api::Console, |node, request| {
        request.headers.append("cookie", node.cookie.clone());
        request.headers.append("sec-fetch-site", HeaderValue::from_static("same-origin"));
    })
}

/// Runs `work` with a node. The node is kept only if its state is unchanged, so that an input does the same whatever came
/// before it.
fn with_node(api: Api, work: impl AsyncFnOnce(&Node) -> bool) -> bool {
    thread_local! {
        static KEPT: Cell<Option<(Node, u32)>> = const { Cell::new(None) };
    }
    runtime().block_on(async {
        let (node, served) = match KEPT.take().filter(|(node, _)| node.api == api) {
            Some(kept) => kept,
            None => (Node::new(api).await, 0),
        };
        let before = node.cluster.index();
        let is_accepted = work(&node).await;
        KEPT.set(
            (node.cluster.index() == before && served < INPUTS_PER_NODE)
                .then_some((node, served + 1)),
        );
        is_accepted
    })
}

/// Replaces `$TERMS` in a form of the console with what its confirmation has.
async fn with_terms(node: &Node, text: Vec<u8>, prepare: fn(&Node, &mut HttpRequest)) -> Vec<u8> {
    let confirmed = async {
        let (before, after) = split_once(&text, b"$TERMS")?;
        let mut request = HttpRequest::parse(&[before, after].concat())?;
        prepare(node, &mut request);

        let page = node.send(request).await?;
        let (_, field) = split_once(page.body(), b"name=\"confirmed\" value=\"")?;
        Some([before, split_once(field, b"\"")?.0, after].concat())
    };
    confirmed.await.unwrap_or(text)
}

/// Sends the requests of an input, and returns whether all succeed.
fn serve(input: &[u8], api: Api, prepare: fn(&Node, &mut HttpRequest)) -> bool {
    with_node(api, async |node| {
        let mut is_accepted = !input.is_empty();
        for text in parts::<3>(input).into_iter().filter(|text| !text.is_empty()) {
            let text = with_terms(node, node.fill_in(text), prepare).await;
            let Some(mut request) = HttpRequest::parse(&text) else {
                is_accepted = false;
                break;
            };
            prepare(node, &mut request);
            is_accepted &= node.send(request).await.is_some_and(|response| {
                #[cfg(test)]
                println!(
                    "{} {:?} {}",
                    response.status(),
                    response.headers().get("grpc-message"),
                    String::from_utf8_lossy(response.body())
                );
                response.status().as_u16() < 400
                    && response.headers().get("grpc-status").is_none_or(|code| code == "0")
            });
        }
        is_accepted
    })
}
