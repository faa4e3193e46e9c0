//! Smoke tests for the benchmark cases, since `cargo test` runs neither benchmarks nor instruction counts.

use conclave_simulator::measure::{BenchmarkEnvironment, BenchmarkMeter, CASES, measure};

/// Iterations per benchmark case. Must be even, because some cases alternate between two actions.
const TIMES: u32 = 4;

/// A `BenchmarkMeter` that runs the operation a few times and counts the iterations.
struct SmokeTestMeter(u32);

impl BenchmarkMeter for SmokeTestMeter {
    fn meter<I, O>(&mut self, mut prepare: impl FnMut() -> I, mut run: impl FnMut(I) -> O) {
        for _ in 0..TIMES {
            run(prepare());
            self.0 += 1;
        }
    }
}

/// Each benchmark case asserts on its own that its operation succeeds.
#[test]
fn every_case_runs() {
    for case in CASES {
        let mut few = SmokeTestMeter(0);
        measure(case, BenchmarkEnvironment::simulated(), &mut few);
        assert_eq!(few.0, TIMES, "{case}");
    }
}
