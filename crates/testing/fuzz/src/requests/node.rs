//! The in-memory node that serves the fuzzed requests.

use super::HttpRequest;
use crate::input::split_once;
use conclave_api::testing::{FakeCluster, TestCaller, request_id};
use conclave_client::v1;
use conclave_console::{Console, ConsoleTlsMode};
use conclave_front::{Connect, Router};
use conclave_transit::{NodeHealth, Transit};
use http::{HeaderValue, Response};
use std::sync::Arc;
use std::time::Duration;

/// Some calls stream without end. The time is simulated.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(100);

/// What a node serves besides gRPC.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Api {
    Grpc,
    Json,
    Transit,
    KeyProtect,
    AwsKms,
    Kmip,
    Console,
}

pub(super) struct Node {
    pub(super) api: Api,
    pub(super) cluster: Arc<FakeCluster>,
    pub(super) access_key: v1::CreateAccessKeyAnswer,
    /// The cookie of a console session.
    pub(super) cookie: HeaderValue,
    /// The values for the placeholders in a request.
    values: Vec<(&'static str, String)>,
    router: Router,
    anonymous: TestCaller,
}

impl Node {
    /// Creates an unsealed node with the keys `orders`, `ed25519`, `ecdsa-p256` and `hmac-sha256`.
    pub(super) async fn new(api: Api) -> Self {
        let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
        let mut values = vec![("$TOKEN", admin.secret().to_owned()), ("$SHARE", shares[0].clone())];
        values.push(("$KEY", admin.key("orders").await));
        for algorithm in ["ed25519", "ecdsa-p256", "hmac-sha256"] {
            admin.key_of(algorithm).await.unwrap();
        }
        let ciphertext = admin.encrypt_bytes("orders", b"hello").await.unwrap();
        values.push(("$CIPHERTEXT", data_encoding::BASE64.encode(&ciphertext)));
        let request =
            v1::CreateAccessKeyRequest { principal: "admin".into(), ..Default::default() };
        let access_key = admin.create_access_key(request).await.unwrap();
        let clock = || cluster.clock.clone();
        let router = cluster.nodes[0].router(match api {
            Api::Grpc | Api::Kmip => Vec::new(),
            Api::Json => vec![Box::new(Connect::default())],
            Api::Transit => vec![Box::new(Transit::new(
                clock(),
                Box::new(|| Box::pin(async { NodeHealth::Ready })),
            ))],
            Api::KeyProtect => vec![Box::new(conclave_key_protect::KeyProtect::new(clock()))],
            Api::AwsKms => vec![Box::new(conclave_aws_kms::AwsKms::new(clock()))],
            Api::Console => vec![Box::new(Console::new(ConsoleTlsMode::Tls, clock()))],
        });
        let (anonymous, cookie) =
            (TestCaller::nobody(&cluster.nodes[0]), HeaderValue::from_static(""));
        let mut node = Self { api, cluster, access_key, cookie, values, router, anonymous };
        if api == Api::Console {
            node.sign_in().await;
        }
        if api == Api::Kmip {
            let home = v1::SetHomeRingRequest {
                principal: "admin".into(),
                ring: "default".into(),
                ..Default::default()
            };
            admin.set_home_ring(home).await.unwrap();
        }
        node
    }

    /// A client with the Administrator's token.
    pub(super) fn client(&self) -> conclave_front::InProcessClient {
        self.router.client(http::Extensions::new()).with_token(&self.values[0].1)
    }

    async fn sign_in(&mut self) {
        let form =
            b"POST /console/sign-in\nsec-fetch-site: same-origin\n\ntoken=$TOKEN&request_id=$ID";
        let response = self.send(HttpRequest::parse(&self.fill_in(form)).unwrap()).await.unwrap();
        let cookie = split_once(response.headers()["set-cookie"].as_bytes(), b";").unwrap().0;
        self.cookie = HeaderValue::from_bytes(cookie).unwrap();
        let page = self
            .send(HttpRequest::parse(&[b"GET /console\ncookie: ", cookie].concat()).unwrap())
            .await
            .unwrap();
        let field = split_once(page.body(), b"name=\"session\" value=\"")
            .and_then(|(_, rest)| split_once(rest, b"\""));
        self.values.push(("$SESSION", String::from_utf8_lossy(field.unwrap().0).into_owned()));
    }

    /// Replaces the placeholders. `$ID` is a new request ID.
    pub(super) fn fill_in(&self, text: &[u8]) -> Vec<u8> {
        let replace = |text: Vec<u8>, (name, value): &(&str, String)| {
            let (mut filled, mut rest) = (Vec::new(), &text[..]);
            while let Some((before, after)) = split_once(rest, name.as_bytes()) {
                filled.extend([before, value.as_bytes()].concat());
                rest = after;
            }
            [&filled, rest].concat()
        };
        self.values.iter().chain([&("$ID", request_id())]).fold(text.to_vec(), replace)
    }

    pub(super) async fn send(&self, request: HttpRequest) -> Option<Response<Vec<u8>>> {
        let mut builder = http::Request::builder().method(request.method).uri(request.uri);
        *builder.headers_mut()? = request.headers;
        let response = self.anonymous.send(&self.router, builder, request.body);
        Some(tokio::time::timeout(RESPONSE_TIMEOUT, response).await.ok()?.map(Vec::from))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.cluster.nodes[0].drop_services();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::runtime;

    /// A long run replaces its node thousands of times.
    #[test]
    fn a_discarded_node_is_freed() {
        runtime().block_on(async {
            let node = Node::new(Api::Transit).await;
            let fake = Arc::downgrade(&node.cluster.nodes[0]);
            drop(node);
            assert_eq!(fake.strong_count(), 0);
        });
    }
}
