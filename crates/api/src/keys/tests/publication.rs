use crate::testing::{FakeCluster, HOUR, TestCaller, reason};
use conclave_proto::v1;
use std::sync::Arc;

const KEY: &str = "ecdsa-p256";

/// Returns a cluster with a key whose versions are published for two hours.
async fn cluster() -> (Arc<FakeCluster>, TestCaller) {
    let (cluster, admin, _) = FakeCluster::unsealed(2).await;
    admin.key_of(KEY).await.unwrap();
    publish_ahead(&admin, KEY, 2).await.unwrap();
    (cluster, admin)
}

async fn publish_ahead(admin: &TestCaller, key: &str, hours: u64) -> Result<(), String> {
    let request = v1::SetPublicationRequest {
        key: key.into(),
        publish_ahead_s: Some(hours * 3_600),
        ..Default::default()
    };
    admin.set_publication(request).await.map(drop).map_err(|it| reason(&it))
}

async fn rotate(admin: &TestCaller) {
    admin.rotate_key(TestCaller::of_key(KEY)).await.unwrap();
}

async fn disable(admin: &TestCaller, version: u32) {
    let request = v1::SetVersionEnabledRequest { key: KEY.into(), version, ..Default::default() };
    admin.set_version_enabled(request).await.unwrap();
}

/// Returns the version that signs, after checking that all calls agree on it.
async fn signing(caller: &TestCaller) -> u32 {
    let key = || KEY.to_owned();
    let jwt = v1::SignJwtRequest { key: key(), claims: "{}".into(), ..Default::default() };
    let all = [
        caller.look(KEY).await.unwrap().signing_version,
        caller.list_keys(Default::default()).await.unwrap().keys[0].signing_version,
        caller
            .describe_key_pair(v1::DescribeKeyPairRequest { key: key(), version: 0 })
            .await
            .unwrap()
            .version,
        caller.sign(v1::SignRequest { key: key(), ..Default::default() }).await.unwrap().version,
        caller.sign_jwt(jwt).await.unwrap().version,
        caller
            .get_public_key(v1::GetPublicKeyRequest { key: key(), version: 0 })
            .await
            .unwrap()
            .version,
    ];
    assert_eq!(all, [all[0]; 6]);
    all[0]
}

async fn published(caller: &TestCaller) -> Vec<u32> {
    let set = caller.get_jwks(v1::GetKeyRequest { key: KEY.into() }).await.unwrap().jwks;
    let set: serde_json::Value = serde_json::from_str(&set).unwrap();
    let version = |key: &serde_json::Value| {
        key["kid"].as_str().unwrap().rsplit(':').next().unwrap().parse().unwrap()
    };
    set["keys"].as_array().unwrap().iter().map(version).collect()
}

#[tokio::test]
async fn each_version_signs_once_it_has_been_published_for_the_set_time() {
    let (cluster, admin) = cluster().await;
    rotate(&admin).await;
    cluster.clock.advance_ms(HOUR);
    rotate(&admin).await;
    assert_eq!(published(&admin).await, [3, 2, 1]);
    let csr =
        admin.create_csr(v1::CreateCsrRequest { key: KEY.into(), ..Default::default() }).await;
    assert_eq!(csr.unwrap().version, 3, "a certificate is requested before its version signs");
    for (ms, version) in [(HOUR - 1, 1), (1, 2), (HOUR - 1, 2), (1, 3)] {
        cluster.clock.advance_ms(ms);
        assert_eq!(signing(&admin.at(&cluster.nodes[1])).await, version);
    }
}

#[tokio::test]
async fn a_disabled_version_neither_signs_nor_shortens_the_publication_of_another() {
    let (cluster, admin) = cluster().await;
    rotate(&admin).await;
    cluster.clock.advance_ms(HOUR);
    rotate(&admin).await;
    disable(&admin, 2).await;
    cluster.clock.advance_ms(HOUR);
    assert_eq!((signing(&admin).await, published(&admin).await), (1, vec![3, 1]));
    disable(&admin, 1).await;
    assert_eq!((signing(&admin).await, published(&admin).await), (3, vec![3]));
}

#[tokio::test]
async fn a_minimum_version_or_a_shorter_time_ends_the_wait() {
    let (_, admin) = cluster().await;
    rotate(&admin).await;
    rotate(&admin).await;
    for minimum in [2, 0] {
        let transit =
            Some(v1::TransitChange { min_encryption_version: Some(minimum), ..Default::default() });
        admin
            .set_key_policy(v1::SetKeyPolicyRequest {
                key: KEY.into(),
                transit,
                ..Default::default()
            })
            .await
            .unwrap();
        assert_eq!(signing(&admin).await, 2);
    }
    for hours in [0, 2] {
        publish_ahead(&admin, KEY, hours).await.unwrap();
        assert_eq!(signing(&admin).await, 3);
    }
}

#[tokio::test]
async fn the_signing_version_stays_published_behind_more_than_a_hundred_newer_ones() {
    let (cluster, admin) = cluster().await;
    admin
        .set_version_limit(v1::SetVersionLimitRequest {
            key: KEY.into(),
            max_versions: 200,
            ..Default::default()
        })
        .await
        .unwrap();
    for _ in 0..110 {
        rotate(&admin).await;
        cluster.clock.advance_ms(1);
    }
    assert_eq!((signing(&admin).await, published(&admin).await.last()), (1, Some(&1)));
    cluster.clock.advance_ms(2 * HOUR - 2);
    assert!(signing(&admin).await < 111);
    cluster.clock.advance_ms(1);
    assert_eq!(signing(&admin).await, 111);
}

#[tokio::test]
async fn settings_that_do_not_fit_or_would_bypass_an_approval_are_refused() {
    let (_, admin) = cluster().await;
    admin.key("orders").await;
    assert_eq!(publish_ahead(&admin, "orders", 1).await.unwrap_err(), "KEY_KIND");
    assert_eq!(publish_ahead(&admin, KEY, 30 * 24 + 1).await.unwrap_err(), "INVALID_ARGUMENT");
    let request = v1::SetPublicationRequest {
        key: KEY.into(),
        jwt_algorithm: "RS256".into(),
        ..Default::default()
    };
    assert!(
        admin.set_publication(request).await.unwrap_err().message().ends_with("only with ES256")
    );
    let ann = admin.colleague("ann", "Manager").await;
    admin.colleague("max", "Manager").await;
    admin.guard("RotateKey").await;
    assert_eq!(publish_ahead(&ann, KEY, 3).await.unwrap_err(), "APPROVAL_REQUIRED");
}

#[tokio::test]
async fn a_longer_time_extends_the_wait() {
    let (cluster, admin) = cluster().await;
    rotate(&admin).await;
    cluster.clock.advance_ms(HOUR);
    publish_ahead(&admin, KEY, 5).await.unwrap();
    for (ms, version) in [(4 * HOUR - 1, 1), (1, 2)] {
        cluster.clock.advance_ms(ms);
        assert_eq!(signing(&admin).await, version);
    }
}
