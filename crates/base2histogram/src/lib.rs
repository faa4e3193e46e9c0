//! Replaces the crate `base2histogram`, which openraft uses for statistics on batch sizes. The original builds lookup
//! tables for sixteen precisions, 26 MiB per process, although openraft uses only the coarsest. This version rounds
//! values to powers of two and needs no tables.
//!
//! openraft has no feature that turns these statistics off, and Conclave does not read them. This crate implements only
//! the API that openraft calls, so an update of openraft that needs more fails to compile. Remove the crate and its
//! `[patch.crates-io]` entry once the original builds only the tables that are used.

use std::fmt;
use std::marker::PhantomData;

/// A histogram with one bucket for each bit length of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    by_bits: [u64; 65],
    of: PhantomData<T>,
}

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    #[allow(clippy::new_without_default)] // Nobody calls the default.
    pub fn new() -> Histogram<T> {
        Histogram { by_bits: [0; 65], of: PhantomData }
    }

    /// Records one occurrence of `value`.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `times` occurrences of `value`.
    pub fn record_n(&mut self, value: u64, times: u64) {
        self.by_bits[bits(value)] += times;
    }

    /// Returns the sample count and upper bounds for the common percentiles.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats {
            samples: self.by_bits.iter().sum(),
            p50: self.permille(500),
            p90: self.permille(900),
            p99: self.permille(990),
            p99_9: self.permille(999),
        }
    }

    fn permille(&self, permille: u64) -> u64 {
        let all: u64 = self.by_bits.iter().sum();
        let mut left = (all * permille).div_ceil(1_000);
        let within = self.by_bits.iter().position(|count| {
            let is_last = *count >= left;
            left = left.saturating_sub(*count);
            is_last
        });
        within.map_or(0, largest)
    }
}

fn bits(value: u64) -> usize {
    (u64::BITS - value.leading_zeros()) as usize
}

/// Returns the largest value that fits in `bits` bits.
fn largest(bits: usize) -> u64 {
    u64::MAX.checked_shr(u64::BITS - bits as u32).unwrap_or(0)
}

/// The sample count of a histogram and upper bounds for its percentiles.
#[allow(missing_docs)] // The names say it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PercentileStats { samples, p50, p90, p99, p99_9 } = self;
        write!(f, "[samples: {samples}, P50: {p50}, P90: {p90}, P99: {p99}, P99.9: {p99_9}]")
    }
}

/// A text summary of several histograms, one per line.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart(String);

impl AsciiChart {
    /// Creates an empty chart.
    pub fn new() -> AsciiChart {
        AsciiChart::default()
    }

    /// Appends a line for `histogram`, labelled `name`.
    #[allow(clippy::should_implement_trait)] // openraft names it so.
    pub fn add(self, name: &str, histogram: Histogram) -> AsciiChart {
        AsciiChart(self.0 + &format!("{name}: {}\n", histogram.percentile_stats()))
    }

    /// Returns the rendered chart.
    pub fn detailed(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn so_many_of_a_hundred_values_are_at_most_that() {
        let mut sizes = Histogram::<()>::new();
        assert_eq!(
            sizes.percentile_stats().to_string(),
            "[samples: 0, P50: 0, P90: 0, P99: 0, P99.9: 0]"
        );
        (1..=1_000).for_each(|size| sizes.record(size));
        sizes.record(u64::MAX);
        let stats = sizes.percentile_stats();
        assert_eq!((stats.samples, stats.p50, stats.p90), (1_001, 511, 1_023));
        sizes.record(0);
        sizes.record_n(u64::MAX, 2_000);
        assert_eq!(sizes.percentile_stats().p50, u64::MAX);
        let chart = AsciiChart::new().add("sizes", Histogram::new());
        assert_eq!(chart.detailed(), "sizes: [samples: 0, P50: 0, P90: 0, P99: 0, P99.9: 0]\n");
    }
}
