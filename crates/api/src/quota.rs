//! Rate limits that a node applies per source address, per principal and per instance.

use crate::config::ApiConfig;
use crate::error::ApiError;
use crate::identity::network_of;
use crate::rate_limit::RateLimiter;
use conclave_core::ids::{InstanceId, PrincipalId};
use conclave_core::limits::INSTANCES;
use conclave_formats::Reason;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::time::Duration;

/// This node's rate limiters for incoming calls. A limiter that is `None` imposes no limit.
pub(crate) struct CallRateLimits {
    of_sources: Option<RateLimiter<Option<IpAddr>>>,
    of_principals: Option<RateLimiter<PrincipalId>>,
    /// Limiters only for the instances that have a quota in the replicated state.
    of_instances: Mutex<BTreeMap<InstanceId, RateLimiter<()>>>,
}

impl CallRateLimits {
    pub(crate) fn of(config: &ApiConfig) -> CallRateLimits {
        CallRateLimits {
            of_sources: config.calls_per_source.map(limiter),
            of_principals: config.calls_per_principal.map(limiter),
            of_instances: Mutex::default(),
        }
    }

    /// Counts a call against the rate limit of its source address.
    pub(crate) fn count_source(
        &self,
        source: Option<SocketAddr>,
        now_ms: u64,
    ) -> Result<(), ApiError> {
        let Some(limiter) = &self.of_sources else { return Ok(()) };
        let source = source.map(|source| network_of(source.ip()));
        let counted = limiter.count(source, now_ms);
        counted.map_err(|pause| {
            too_many("this address sends", limiter.per_second(), pause, BY_CONFIGURATION)
        })
    }

    /// Counts a call against the rate limit of its principal.
    pub(crate) fn count_principal(&self, who: PrincipalId, now_ms: u64) -> Result<(), ApiError> {
        let Some(limiter) = &self.of_principals else { return Ok(()) };
        let counted = limiter.count(who, now_ms);
        counted.map_err(|pause| {
            too_many("this principal sends", limiter.per_second(), pause, BY_CONFIGURATION)
        })
    }

    /// Counts a call against an instance's quota of `per_second` calls.
    pub(crate) fn count_instance(
        &self,
        instance: InstanceId,
        per_second: NonZeroU32,
        now_ms: u64,
    ) -> Result<(), ApiError> {
        let mut limiters = self.of_instances.lock();
        if limiters.len() > INSTANCES as usize {
            // There are more limiters than possible instances, so some belong to deleted ones. Start over.
            limiters.clear();
        }
        let new = || limiter(per_second);
        let present = limiters.entry(instance).or_insert_with(new);
        if present.per_second() != u64::from(per_second.get()) {
            *present = new();
        }
        present.count((), now_ms).map_err(|pause| {
            let per_second = per_second.get().into();
            too_many(
                "this instance gets",
                per_second,
                pause,
                "an Administrator can raise its quota: `SetQuota`",
            )
        })
    }
}

/// Creates a rate limiter whose burst size is one second's worth of calls.
fn limiter<K: Ord>(per_second: NonZeroU32) -> RateLimiter<K> {
    let calls = per_second.get().into();
    RateLimiter::new(calls, calls)
}

const BY_CONFIGURATION: &str = "the limit is set in the configuration of the node";

fn too_many(who: &str, per_second: u64, pause: Duration, set_by: &str) -> ApiError {
    let message = format!("{who} too many calls: this node answers {per_second} of them a second");
    let next = format!("wait, then send the call again; {set_by}");
    ApiError::new(Reason::RateLimited, message, next).with_retry_after(pause)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeCluster, TestCaller, reason, request_id};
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
            (0..10).take_while(|_| quota.count_source(source, 0).is_ok()).count()
        };
        assert_eq!(calls("2001:db8::1"), 3);
        assert_eq!(calls("2001:db8::2"), 0);
        assert_eq!(calls("2001:db8:0:1::2"), 3);
        assert_eq!(calls("192.0.2.1"), 3);
    }

    #[tokio::test]
    async fn who_calls_too_often_is_told_when_to_come_back() {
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
    async fn an_instance_gets_so_many_calls_as_its_quota_says() {
        let cluster = FakeCluster::new(1);
        cluster.upgrade();
        let (cluster, admin, _) = cluster.opened().await;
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
}
