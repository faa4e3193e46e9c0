//! Limits how often a principal can send test notifications.

use crate::request::token_bucket::RateLimiter;
use conclave_core::ids::PrincipalId;

/// Rate (per second) and burst of test notifications per principal. Limited because users choose the destination.
const TEST_NOTIFICATION_LIMIT: (u64, u64) = (1, 5);

/// The per-principal rate limiter for test notifications, shared by all threads of a node.
pub struct SubscriptionTestLimiter(pub RateLimiter<PrincipalId>);

impl Default for SubscriptionTestLimiter {
    fn default() -> Self {
        Self(RateLimiter::new(TEST_NOTIFICATION_LIMIT.0, TEST_NOTIFICATION_LIMIT.1))
    }
}
