//! Tests of the call quotas.

use conclave_service::config::ApiConfig;
use conclave_service::request::call_rate_limits::CallRateLimits;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use conclave_api::testing::{FakeCluster, TestCaller, reason, request_id};
use conclave_proto::v1;
use tonic_types::StatusExt;

#[test]
fn one_ipv6_network_is_one_source() {
    let quota = CallRateLimits::of(&ApiConfig {
        calls_per_source: NonZeroU32::new(3),
        ..ApiConfig::new("test", 1)
    });
    let calls = |address: &str| {
        let source = Some(SocketAddr::new(address.parse().unwrap(), 1));
        (0..10).take_while(|_| quota.count_source(source, None, 0).is_ok()).count()
    };
    assert_eq!(calls("2001:db8::1"), 3);
    assert_eq!(calls("2001:db8::2"), 0);
    assert_eq!(calls("2001:db8:0:1::2"), 3);
    assert_eq!(calls("192.0.2.1"), 3);
}

#[tokio::test]
async fn a_rate_limited_caller_gets_a_retry_delay() {
    let cluster = FakeCluster::of(1, |config| config.calls_per_principal = NonZeroU32::new(5));
    let node = &cluster.nodes[0];
    let init = TestCaller::operator(node).init(v1::InitRequest::default()).await.unwrap();
    let admin = TestCaller::with_token(node, &init.admin_token);
    let list = || admin.list_issuers(v1::ListIssuersRequest {});
    for _ in 0..5 {
        list().await.unwrap();
    }
    let refused = list().await.unwrap_err();
    assert_eq!(reason(&refused), "RATE_LIMITED");
    let pause = refused.get_details_retry_info().unwrap().retry_delay.unwrap();
    assert_eq!(pause, Duration::from_millis(200));
    cluster.clock.advance_ms(200);
    list().await.unwrap();
    assert_eq!(reason(&list().await.unwrap_err()), "RATE_LIMITED");
}
#[tokio::test]
async fn calls_to_an_instance_are_limited_by_its_quota() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.instance("shop", v1::PolicyChange::default()).await;
    let quota = |calls| v1::SetQuotaRequest {
        request_id: request_id(),
        instance: "shop".to_owned(),
        calls_per_second: Some(calls),
        keys: None,
    };
    let shown = admin.set_quota(quota(2)).await.unwrap().instance.unwrap().quota;
    assert_eq!(shown, Some(v1::Quota { keys: 0, calls_per_second: 2 }));
    let shop = admin.in_instance("shop");
    shop.key("orders").await;
    let encrypt = v1::EncryptRequest { key: "orders".to_owned(), ..Default::default() };
    shop.encrypt(encrypt.clone()).await.unwrap();
    let list = || shop.list_keys(v1::ListKeysRequest::default());
    for refused in [shop.encrypt(encrypt).await.unwrap_err(), list().await.unwrap_err()] {
        assert_eq!(reason(&refused), "RATE_LIMITED");
    }
    admin.key("elsewhere").await;
    cluster.clock.advance_ms(500);
    list().await.unwrap();
    // An exhausted quota does not block `SetQuota`, so an administrator can still lift it.
    admin.set_quota(quota(0)).await.unwrap();
    for _ in 0..9 {
        list().await.unwrap();
    }
}
