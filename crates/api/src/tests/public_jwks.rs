use crate::PublicJwksEndpoint;
use crate::testing::{FakeCluster, TestCaller, reason, request_id};
use conclave_front::Router;
use conclave_proto::v1;
use conclave_service::limits::{JWKS_PER_NODE, JWKS_PER_SOURCE};
use http::{Request, Response};
use std::sync::Arc;
use tonic::codegen::Bytes;

struct Fixture {
    cluster: Arc<FakeCluster>,
    admin: TestCaller,
    router: Router,
    key: String,
}

impl Fixture {
    async fn new() -> Self {
        let (cluster, admin, _) = FakeCluster::unsealed(1).await;
        let router = cluster.nodes[0]
            .router(vec![Box::new(PublicJwksEndpoint(cluster.nodes[0].services()))]);
        let fixture = Self { key: admin.key_of("ed25519").await.unwrap(), cluster, admin, router };
        fixture.publish(true).await;
        fixture
    }

    async fn publish(&self, is_public: bool) {
        let (key, public_jwks) = (self.key.clone(), Some(is_public));
        let request = v1::SetPublicationRequest {
            key,
            public_jwks,
            publish_ahead_s: Some(30),
            ..Default::default()
        };
        self.admin.set_publication(request).await.unwrap();
    }

    async fn get_from(&self, host: u64, name: &str, tag: &str) -> Response<Bytes> {
        let request = Request::get(format!("/jwks/{name}.json")).header("if-none-match", tag);
        TestCaller::nobody(&self.cluster.nodes[0])
            .from(&format!("192.0.2.{host}"))
            .send(&self.router, request, "")
            .await
    }

    async fn get(&self, name: &str) -> Response<Bytes> {
        self.get_from(1, name, "").await
    }

    async fn assert_looks_missing(&self, name: &str) {
        let missing = self.get(&request_id()).await;
        assert_eq!(missing.status(), 404);
        assert_eq!(format!("{:?}", self.get(name).await), format!("{missing:?}"));
    }
}

#[tokio::test]
async fn a_set_can_be_cached_until_it_changes_and_is_empty_while_its_key_is_disabled() {
    let it = Fixture::new().await;
    let first = it.get(&it.key).await;
    assert_eq!(
        *first.body(),
        it.admin.get_jwks(v1::GetKeyRequest { key: it.key.clone() }).await.unwrap().jwks
    );
    assert_eq!(first.headers()["cache-control"], "public, max-age=15");
    let tag = first.headers()["etag"].to_str().unwrap();
    assert_eq!(it.get_from(1, &it.key, tag).await.status(), 304);
    it.admin.disable_key(TestCaller::of_key(&it.key)).await.unwrap();
    assert_eq!(it.get_from(1, &it.key, tag).await.body(), r#"{"keys":[]}"#);
}

#[tokio::test]
async fn an_alias_an_unpublished_key_and_a_guarded_key_look_like_a_missing_one() {
    let it = Fixture::new().await;
    it.assert_looks_missing("ed25519").await;
    it.publish(false).await;
    it.assert_looks_missing(&it.key).await;
    it.publish(true).await;
    it.admin.colleague("ann", "Manager").await;
    it.admin.colleague("max", "Manager").await;
    it.admin.guard("Verify").await;
    it.assert_looks_missing(&it.key).await;
    let refused = it.admin.get_jwks(v1::GetKeyRequest { key: it.key.clone() }).await.unwrap_err();
    assert_eq!(reason(&refused), "PERMISSION_DENIED");
}

#[tokio::test]
async fn a_sealed_node_responds_alike_for_all_keys() {
    let it = Fixture::new().await;
    it.get(&it.key).await;
    it.admin.seal(Default::default()).await.unwrap();
    for name in [&it.key, &request_id()] {
        assert_eq!(it.get(name).await.status(), 503);
    }
}

#[tokio::test]
async fn requests_are_limited_for_each_address_and_in_total() {
    let it = Fixture::new().await;
    for host in 0..JWKS_PER_NODE / JWKS_PER_SOURCE {
        for sent in 0..=JWKS_PER_SOURCE {
            let expected = if sent < JWKS_PER_SOURCE { 200 } else { 429 };
            assert_eq!(it.get_from(host, &it.key, "").await.status(), expected);
        }
    }
    assert_eq!(it.get_from(200, &it.key, "").await.headers()["retry-after"], "1");
    it.cluster.clock.advance_ms(1_000);
    assert_eq!(it.get(&it.key).await.status(), 200);
}
