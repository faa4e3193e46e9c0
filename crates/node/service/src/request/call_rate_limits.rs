//! Rate limits that a node applies per source address, per principal and per instance.
//!
//! A native call counts by itself. The calls that a front end makes for one request share its [`RequestCharges`].

use super::change_windows::ChangeWindows;
use super::token_bucket::RateLimiter;
use crate::access::client_identity::network_of;
use crate::access::credential_uses::CredentialUses;
use crate::config::ApiConfig;
use crate::error::ApiError;
use crate::limits::{JWKS_PER_NODE, JWKS_PER_SOURCE};
use crate::limits::{ROLELESS_BURST, ROLELESS_PERIOD_S};
use conclave_core::access::request_charges::{RateLimit, RequestCharges};
use conclave_core::ids::TokenId;
use conclave_core::ids::{InstanceId, PrincipalId};
use conclave_core::limits::INSTANCES;
use conclave_formats::Reason;
use conclave_formats::advice;
use conclave_formats::advice::Advice;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::time::Duration;

/// This node's rate limiters for incoming calls. A limiter that is `None` imposes no limit.
pub struct CallRateLimits {
    of_sources: Option<RateLimiter<Option<IpAddr>>>,
    of_principals: Option<RateLimiter<PrincipalId>>,
    /// Commands that need no role, counted in periods of [`ROLELESS_PERIOD_S`].
    without_role: RateLimiter<(PrincipalId, Option<TokenId>)>,
    jwks_of_sources: RateLimiter<Option<IpAddr>>,
    jwks_of_node: RateLimiter<()>,
    /// Limiters only for the instances that have a quota in the replicated state.
    of_instances: Mutex<BTreeMap<InstanceId, RateLimiter<()>>>,
    /// The number of calls in each instance whose rules ask for metrics.
    pub(crate) requests: Mutex<BTreeMap<InstanceId, u64>>,
    /// When each credential last authenticated a call.
    pub(crate) credential_uses: CredentialUses,
    pub(super) changes: ChangeWindows,
}

impl CallRateLimits {
    /// Creates the rate limiters that `config` asks for.
    pub fn of(config: &ApiConfig) -> Self {
        Self {
            of_sources: config.calls_per_source.map(limiter),
            of_principals: config.calls_per_principal.map(limiter),
            without_role: RateLimiter::new(1, ROLELESS_BURST),
            jwks_of_sources: RateLimiter::new(JWKS_PER_SOURCE, JWKS_PER_SOURCE),
            jwks_of_node: RateLimiter::new(JWKS_PER_NODE, JWKS_PER_NODE),
            of_instances: Mutex::default(),
            requests: Mutex::default(),
            credential_uses: CredentialUses::default(),
            changes: ChangeWindows::default(),
        }
    }

    /// Counts a call against the rate limit of its source address.
    pub fn count_source(
        &self,
        source: Option<SocketAddr>,
        request: Option<&RequestCharges>,
        now_ms: u64,
    ) -> Result<(), ApiError> {
        let Some(limiter) = &self.of_sources else { return Ok(()) };
        let source = source.map(|source| network_of(source.ip()));
        let counted = count(limiter, source, request, RateLimit::Source, now_ms);
        counted.map_err(|pause| {
            too_many("this address", limiter.per_second(), pause, BY_CONFIGURATION)
        })
    }

    /// Counts a request for a public JWK set. One that its source's limit refuses takes nothing from other sources.
    pub(crate) fn count_public_jwks(
        &self,
        source: Option<IpAddr>,
        now_ms: u64,
    ) -> Result<(), ApiError> {
        const ADVICE: &str = "cache the JWK set";
        let of_source = self.jwks_of_sources.count(source.map(network_of), now_ms);
        of_source.map_err(|pause| too_many("this address", JWKS_PER_SOURCE, pause, ADVICE))?;
        let of_node = self.jwks_of_node.count((), now_ms);
        of_node.map_err(|pause| too_many("JWK sets", JWKS_PER_NODE, pause, ADVICE))
    }

    /// Counts a call against the rate limit of its principal.
    pub(crate) fn count_principal(
        &self,
        who: PrincipalId,
        request: Option<&RequestCharges>,
        now_ms: u64,
    ) -> Result<(), ApiError> {
        self.changes.note_call(who, now_ms);
        let Some(limiter) = &self.of_principals else { return Ok(()) };
        let counted = count(limiter, who, request, RateLimit::Principal(who), now_ms);
        counted.map_err(|pause| {
            too_many("this principal", limiter.per_second(), pause, BY_CONFIGURATION)
        })
    }

    /// Counts a command that needs no role, each of which leaves a permanent record. A token's renewals count by themselves.
    pub(crate) fn count_without_role(
        &self,
        who: (PrincipalId, Option<TokenId>),
        now_ms: u64,
    ) -> Result<(), ApiError> {
        self.without_role.count(who, now_ms / ROLELESS_PERIOD_S).map_err(|pause| {
            let message = format!(
                "too many renewals, sign-ins or refused requests: the limit on this node is {ROLELESS_BURST}, and then one in {ROLELESS_PERIOD_S} seconds"
            );
            let pause = pause.saturating_mul(ROLELESS_PERIOD_S as u32);
            ApiError::new(Reason::RateLimited, message, "wait, then retry").with_retry_after(pause)
        })
    }

    /// Takes back a command that [`Self::count_without_role`] has counted.
    pub(crate) fn refund_without_role(&self, who: &(PrincipalId, Option<TokenId>), now_ms: u64) {
        self.without_role.take_back(who, now_ms / ROLELESS_PERIOD_S);
    }

    /// Charges an instance's quota, if it has one, for a further step of a call that it has admitted.
    pub(crate) fn count_step(&self, instance: InstanceId, now_ms: u64) {
        if let Some(limiter) = self.of_instances.lock().get(&instance) {
            limiter.add_debt(&(), now_ms);
        }
    }

    /// Counts a call against an instance's quota of `per_second` calls.
    pub(crate) fn count_instance(
        &self,
        instance: InstanceId,
        per_second: NonZeroU32,
        request: Option<&RequestCharges>,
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
        count(present, (), request, RateLimit::Instance(instance), now_ms).map_err(|pause| {
            let per_second = per_second.get().into();
            too_many(
                "this instance",
                per_second,
                pause,
                advice!["an Administrator can raise its quota: ", SetQuota],
            )
        })
    }
}

/// Counts a native call, or charges a front end's request what it still owes to `limit`.
fn count<K: Ord>(
    limiter: &RateLimiter<K>,
    who: K,
    request: Option<&RequestCharges>,
    limit: RateLimit,
    now_ms: u64,
) -> Result<(), Duration> {
    match request {
        Some(request) => {
            request.charge(limit, |paid, cost| limiter.count_units(who, paid, cost, now_ms))
        }
        None => limiter.count(who, now_ms),
    }
}

/// Creates a rate limiter whose burst size is one second's worth of calls.
fn limiter<K: Ord>(per_second: NonZeroU32) -> RateLimiter<K> {
    let calls = per_second.get().into();
    RateLimiter::new(calls, calls)
}

const BY_CONFIGURATION: &str = "the limit is set in the node configuration";

fn too_many(who: &str, per_second: u64, pause: Duration, set_by: impl Into<Advice>) -> ApiError {
    let message =
        format!("too many requests for {who}: the limit on this node is {per_second} per second");
    let next = advice!["wait, then retry; ", set_by];
    ApiError::new(Reason::RateLimited, message, next).with_retry_after(pause)
}
