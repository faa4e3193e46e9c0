//! `cargo microbench`: times the hot-path benchmark cases with criterion. The cases are defined in the simulator's
//! `measure` module; the `instructions` program counts CPU instructions for the same cases.

#![allow(clippy::unwrap_used)]

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use conclave_simulator::measure::{self, BenchmarkEnvironment, BenchmarkMeter, CASES};
use conclave_storage::{FsDisk, ThreadSpawner};
use criterion::{BatchSize, Criterion};

/// The cases that write files. They run on a real disk, so their times include syncs.
const ON_DISK: [&str; 3] = ["state/switch", "state/queue", "log/append"];

/// The warm-up is short because the state and the log grow with each operation.
const WARM_UP: Duration = Duration::from_secs(1);
const MEASURED: Duration = Duration::from_secs(3);

fn main() {
    let criterion = Criterion::default().warm_up_time(WARM_UP).measurement_time(MEASURED);
    let mut criterion = criterion.configure_from_args();
    for case in CASES {
        let folder = tempfile::tempdir().unwrap();
        let world = if ON_DISK.contains(&case) {
            // Let `FsDisk` create the data directory, so that only its owner has access.
            let disk = Arc::new(FsDisk::open(folder.path().join("data")).unwrap());
            BenchmarkEnvironment { disk, spawner: Arc::new(ThreadSpawner) }
        } else {
            BenchmarkEnvironment::simulated()
        };
        measure::measure(case, world, &mut CriterionMeter { criterion: &mut criterion, case });
    }
    criterion.final_summary();
}

/// Times one benchmark case with criterion.
struct CriterionMeter<'a> {
    criterion: &'a mut Criterion,
    case: &'static str,
}

impl BenchmarkMeter for CriterionMeter<'_> {
    fn meter<I, O>(&mut self, mut prepare: impl FnMut() -> I, mut run: impl FnMut(I) -> O) {
        // Drop each result immediately, as a node does. criterion would otherwise keep the results of a whole batch.
        let mut run = |input| drop(black_box(run(input)));
        self.criterion.bench_function(self.case, |bencher| {
            bencher.iter_batched(&mut prepare, &mut run, BatchSize::SmallInput);
        });
    }
}
