//! Runs a range of seeds in parallel. Each run is single-threaded.

use crate::save_failing_plan;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;

use conclave_simulator::plan::SimulationPlan;
use conclave_simulator::report::SimulationReport;
use conclave_simulator::workload::calls::coverage::CallCoverage;

use crate::output::say;
use crate::run_plan::PlanRunOptions;

/// A range of this many seeds fails unless every call succeeds under faults. The rarest calls are in a tenth of the plans.
const SEEDS_FOR_ALL_CALLS: usize = 100;

/// Returns the requested number of threads, or by default one per processor.
pub(super) fn threads(asked: Option<usize>) -> usize {
    asked.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
}

/// Runs all seeds and returns true if no invariant was violated and, in a long range, no call was missed. Saves the plan
/// of every failing seed and shrinks the first.
pub(super) fn run(
    seeds: impl Iterator<Item = u64> + Send,
    jobs: usize,
    shrink: usize,
    how: &PlanRunOptions,
) -> Result<bool, String> {
    let begun = Instant::now();
    let (reports, broken) = run_all(seeds, jobs, how);
    summarize(&reports, jobs, begun.elapsed().as_secs_f64());
    let coverage = CallCoverage::of(reports.iter().map(|report| &report.calls_under_faults));
    say(&coverage);

    let failed: Vec<&SimulationReport> =
        reports.iter().filter(|r| !r.violations.is_empty()).collect();
    for report in &failed {
        save_failing_plan::keep(&SimulationPlan::from_seed(report.seed), how)?;
    }
    if let Some(first) = failed.first() {
        let plan = SimulationPlan::from_seed(first.seed);
        save_failing_plan::shrink_and_save(
            &plan,
            first,
            shrink,
            &save_failing_plan::name(&plan),
            how,
        )?;
        return Ok(false);
    }
    if broken > 0 {
        return Err(format!("{broken} runs have no report"));
    }
    if reports.len() >= SEEDS_FOR_ALL_CALLS && !coverage.is_complete() {
        say("VIOLATION in a range of this length, every call must succeed under faults");
        return Ok(false);
    }
    Ok(true)
}

/// Runs the seeds on `jobs` threads. Returns the reports in seed order and the number of runs that panicked.
fn run_all(
    seeds: impl Iterator<Item = u64> + Send,
    jobs: usize,
    how: &PlanRunOptions,
) -> (Vec<SimulationReport>, usize) {
    let seeds = Mutex::new(seeds);
    let results = Mutex::new(BTreeMap::new());
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                loop {
                    let Some(seed) = seeds.lock().unwrap().next() else { return };
                    let result = how.run(&SimulationPlan::from_seed(seed), false);
                    match &result {
                        Ok(report) => say(report),
                        Err(why) => eprintln!("{why}"),
                    }
                    results.lock().unwrap().insert(seed, result);
                }
            });
        }
    });
    let results = results.into_inner().unwrap();
    let all = results.len();
    let reports: Vec<SimulationReport> = results.into_values().flatten().collect();
    let broken = all - reports.len();
    (reports, broken)
}

fn summarize(reports: &[SimulationReport], jobs: usize, wall: f64) {
    let mut all = blake3::Hasher::new();
    for report in reports {
        all.update(report.hash.as_bytes());
    }
    let seconds = |micros: u64| micros as f64 / 1e6;
    let faults = seconds(reports.iter().map(|r| r.under_faults).sum());
    let simulated = seconds(reports.iter().map(|r| r.simulated).sum());
    let operations: usize = reports.iter().map(|r| r.overlap.operations).sum();
    let overlap = mean(reports.iter().map(|r| r.overlap.overlap_percent()));
    let unknown = mean(reports.iter().map(|r| r.overlap.unknown_percent()));
    let violations: usize = reports.iter().map(|r| r.violations.len()).sum();
    let threads = jobs.min(reports.len()).max(1);
    say(format_args!(
        "{} seeds, {operations} operations, overlap {overlap:.1} %, unknown {unknown:.1} %, \
         {violations} violations\n\
         {simulated:.0} s simulated ({faults:.0} s under faults) in {wall:.1} s on {threads} \
         threads: {:.1} simulated seconds for each second of a core\n\
         combined hash {}",
        reports.len(),
        simulated / (threads as f64 * wall),
        all.finalize().to_hex()
    ));
}

fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len().max(1) as f64;
    values.sum::<f64>() / count
}
