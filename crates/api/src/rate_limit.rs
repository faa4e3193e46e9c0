//! How often somebody may do something: a token bucket for each.

use crate::limits::RATE_LIMITED;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// Thousandths of one time, so that a bucket fills by whole numbers each millisecond.
const UNIT: u64 = 1_000;

/// Buckets by whom they are for.
pub(crate) struct RateLimiter<K> {
    per_second: u64,
    full: u64,
    buckets: Mutex<BTreeMap<K, Bucket>>,
}

#[derive(Clone, Copy)]
struct Bucket {
    level: u64,
    at_ms: u64,
}

impl<K: Ord> RateLimiter<K> {
    /// Each may do something `per_second` times a second, and `burst` times at once.
    pub(crate) fn new(per_second: u64, burst: u64) -> RateLimiter<K> {
        RateLimiter { per_second, full: burst * UNIT, buckets: Mutex::default() }
    }

    /// How often a second.
    pub(crate) fn per_second(&self) -> u64 {
        self.per_second
    }

    /// Counts one time more at `now_ms` of the elapsed clock. If it is one too many, the error says how long to wait.
    pub(crate) fn count(&self, who: K, now_ms: u64) -> Result<(), Duration> {
        let mut buckets = self.buckets.lock();
        if buckets.len() >= RATE_LIMITED && !buckets.contains_key(&who) {
            // A full bucket is the same as none.
            buckets.retain(|_, bucket| self.level_at(*bucket, now_ms) < self.full);
            if buckets.len() >= RATE_LIMITED {
                buckets.pop_first();
            }
        }
        let bucket = buckets.entry(who).or_insert(Bucket { level: self.full, at_ms: now_ms });
        let level = self.level_at(*bucket, now_ms);
        if level < UNIT {
            *bucket = Bucket { level, at_ms: now_ms };
            return Err(Duration::from_millis((UNIT - level).div_ceil(self.per_second)));
        }
        *bucket = Bucket { level: level - UNIT, at_ms: now_ms };
        Ok(())
    }

    /// What was counted did not happen after all.
    pub(crate) fn take_back(&self, who: &K, now_ms: u64) {
        if let Some(bucket) = self.buckets.lock().get_mut(who) {
            bucket.level = (self.level_at(*bucket, now_ms) + UNIT).min(self.full);
        }
    }

    fn level_at(&self, bucket: Bucket, now_ms: u64) -> u64 {
        let filled = now_ms.saturating_sub(bucket.at_ms).saturating_mul(self.per_second);
        bucket.level.saturating_add(filled).min(self.full)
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
    fn what_did_not_happen_is_not_counted() {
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
        for n in 0..u32::try_from(RATE_LIMITED).unwrap() + 10 {
            limiter.count(n, 0).unwrap();
        }
        assert!(limiter.buckets.lock().len() <= RATE_LIMITED);
        // All have filled up again and are forgotten.
        limiter.count(u32::MAX, 10_000).unwrap();
        assert_eq!(limiter.buckets.lock().len(), 1);
    }
}
