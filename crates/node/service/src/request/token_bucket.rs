//! A keyed token bucket rate limiter.

use crate::limits::MAX_RATE_LIMIT_BUCKETS;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// The cost of one request. Buckets count in thousandths, so that each millisecond refills a whole number.
const UNIT: i64 = 1_000;
/// The longest time for which one large request keeps others waiting. What it costs beyond that is not counted.
const LONGEST_DEBT_MS: i64 = 5_000;

/// A rate limiter with one token bucket per key, such as a source address or principal.
pub struct RateLimiter<K> {
    per_second: u64,
    full: i64,
    buckets: Mutex<BTreeMap<K, RateLimitBucket>>,
}

#[derive(Clone, Copy)]
struct RateLimitBucket {
    /// Negative while the bucket is in debt.
    level: i64,
    at_ms: u64,
}

impl<K: Ord> RateLimiter<K> {
    /// Creates a limiter that allows each key `per_second` requests per second, in bursts of up to `burst`.
    pub fn new(per_second: u64, burst: u64) -> RateLimiter<K> {
        RateLimiter { per_second, full: burst.cast_signed() * UNIT, buckets: Mutex::default() }
    }

    /// Returns the allowed number of requests per second.
    pub(crate) fn per_second(&self) -> u64 {
        self.per_second
    }

    /// Counts a request at monotonic time `now_ms`. If the limit is exceeded, returns how long to wait as the error.
    pub fn count(&self, who: K, now_ms: u64) -> Result<(), Duration> {
        self.count_units(who, 0, 1, now_ms)
    }

    /// Counts a request that costs `cost` units, of which it has `paid` some before. It is admitted if a request of one
    /// unit would be. The bucket may then be in debt, so a request of any size passes whole, and later ones wait.
    pub(crate) fn count_units(
        &self,
        who: K,
        paid: u32,
        cost: u32,
        now_ms: u64,
    ) -> Result<(), Duration> {
        let mut buckets = self.buckets.lock();
        if buckets.len() >= MAX_RATE_LIMIT_BUCKETS && !buckets.contains_key(&who) {
            // A full bucket is equivalent to a new one, so it can be dropped.
            buckets.retain(|_, bucket| self.level_at(*bucket, now_ms) < self.full);
            if buckets.len() >= MAX_RATE_LIMIT_BUCKETS {
                buckets.pop_first();
            }
        }
        let bucket =
            buckets.entry(who).or_insert(RateLimitBucket { level: self.full, at_ms: now_ms });
        let level = self.level_at(*bucket, now_ms);
        let available = level + i64::from(paid) * UNIT;
        if available < UNIT {
            *bucket = RateLimitBucket { level, at_ms: now_ms };
            return Err(Duration::from_millis(UNIT.abs_diff(level).div_ceil(self.per_second)));
        }
        let level = (available - i64::from(cost) * UNIT).max(self.lowest());
        *bucket = RateLimitBucket { level, at_ms: now_ms };
        Ok(())
    }

    /// Charges one more unit to a request that was admitted, even if that leaves a debt.
    pub(crate) fn add_debt(&self, who: &K, now_ms: u64) {
        if let Some(bucket) = self.buckets.lock().get_mut(who) {
            bucket.level = (self.level_at(*bucket, now_ms) - UNIT).max(self.lowest());
            bucket.at_ms = now_ms;
        }
    }

    fn lowest(&self) -> i64 {
        -LONGEST_DEBT_MS.saturating_mul(self.per_second.cast_signed())
    }

    /// Refunds one request that was counted for `who`.
    pub(crate) fn take_back(&self, who: &K, now_ms: u64) {
        if let Some(bucket) = self.buckets.lock().get_mut(who) {
            bucket.level = (self.level_at(*bucket, now_ms) + UNIT).min(self.full);
        }
    }

    fn level_at(&self, bucket: RateLimitBucket, now_ms: u64) -> i64 {
        let filled = now_ms.saturating_sub(bucket.at_ms).saturating_mul(self.per_second);
        bucket.level.saturating_add_unsigned(filled).min(self.full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn burst(limiter: &RateLimiter<u32>, who: u32, now_ms: u64) -> usize {
        (0..1_000).take_while(|_| limiter.count(who, now_ms).is_ok()).count()
    }

    #[test]
    fn a_burst_is_allowed_and_then_a_rate() {
        let limiter = RateLimiter::new(2, 10);
        assert_eq!(burst(&limiter, 1, 0), 10);
        assert_eq!(limiter.count(1, 50), Err(Duration::from_millis(450)));
        assert_eq!(limiter.count(1, 499), Err(Duration::from_millis(1)));
        assert_eq!(burst(&limiter, 1, 1_000), 2);
        assert_eq!(burst(&limiter, 2, 1_000), 10);
    }

    #[test]
    fn a_large_request_passes_whole_and_later_ones_wait_until_it_is_paid() {
        let limiter = RateLimiter::new(2, 2);
        assert_eq!(burst(&limiter, 1, 0), 2);
        // Both requests have paid one unit, and then turn out to cost ten.
        assert_eq!(limiter.count_units(1, 1, 10, 0), Ok(()));
        assert_eq!(limiter.count_units(1, 1, 10, 0), Err(Duration::from_secs(5)));
        assert_eq!(burst(&limiter, 1, 4_999), 0);
        assert_eq!(burst(&limiter, 1, 5_000), 1);
    }

    #[test]
    fn one_request_keeps_others_waiting_only_for_seconds() {
        let limiter = RateLimiter::new(2, 2);
        assert_eq!(limiter.count_units(1, 0, 1_000, 0), Ok(()));
        assert_eq!(limiter.count(1, 0), Err(Duration::from_millis(5_500)));
    }

    #[test]
    fn a_refunded_request_is_not_counted() {
        let limiter = RateLimiter::new(2, 10);
        for _ in 0..100 {
            limiter.count(1, 0).unwrap();
            limiter.take_back(&1, 0);
        }
        assert_eq!(burst(&limiter, 1, 0), 10);
    }

    #[test]
    fn the_number_of_buckets_is_bounded() {
        let limiter = RateLimiter::new(2, 10);
        for n in 0..u32::try_from(MAX_RATE_LIMIT_BUCKETS).unwrap() + 10 {
            limiter.count(n, 0).unwrap();
        }
        assert!(limiter.buckets.lock().len() <= MAX_RATE_LIMIT_BUCKETS);
        // All other buckets have refilled by now, so they are evicted.
        limiter.count(u32::MAX, 10_000).unwrap();
        assert_eq!(limiter.buckets.lock().len(), 1);
    }
}
