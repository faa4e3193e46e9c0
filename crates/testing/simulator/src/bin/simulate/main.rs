//! The simulator's command line: runs one seed, a range of seeds, a saved plan, or the mutation tests.

#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

mod args;
#[cfg(debug_assertions)]
mod mutants;
mod output;
mod run_plan;
mod save_failing_plan;
mod seed_range;

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use conclave_simulator::plan::SimulationPlan;
use conclave_simulator::report::SimulationReport;

use args::{Cli, Command, ReplayPlanArgs, SeedRunArgs};
use output::say;
use run_plan::PlanRunOptions;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::parse();
    match run(cli) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("simulate: {why}");
            ExitCode::from(2)
        }
    }
}

/// Executes the command line. Returns true if no invariant was violated.
fn run(cli: Cli) -> Result<bool, String> {
    match cli.command {
        None => seeds(cli.seeds),
        Some(Command::Replay(options)) => replay(&options),
        #[cfg(debug_assertions)]
        Some(Command::Mutants(options)) => Ok(mutants::run(&options)),
    }
}

fn seeds(options: SeedRunArgs) -> Result<bool, String> {
    let SeedRunArgs { which, jobs, with_sites, shrink, narrative, how } = options;
    how.prepare()?;
    if let Some(seeds) = which.seeds {
        let is_selected =
            |seed: &u64| !with_sites || !SimulationPlan::from_seed(*seed).sites.is_empty();
        let seeds = seeds.filter(is_selected);
        if seeds.clone().next().is_none() {
            return Err("no seed in the range has sites; give at least nine seeds".to_owned());
        }
        return seed_range::run(seeds, seed_range::threads(jobs), shrink, &how);
    }
    let plan = SimulationPlan::from_seed(which.seed.unwrap_or_default());
    let report = one(&plan, narrative.as_deref(), &how)?;
    if !report.violations.is_empty() {
        save_failing_plan::keep(&plan, &how)?;
        save_failing_plan::shrink_and_save(
            &plan,
            &report,
            shrink,
            &save_failing_plan::name(&plan),
            &how,
        )?;
    }
    Ok(report.violations.is_empty())
}

fn replay(options: &ReplayPlanArgs) -> Result<bool, String> {
    let ReplayPlanArgs { plan: file, shrink, narrative, how } = options;
    let plan = std::fs::read_to_string(file).map_err(|error| error.to_string());
    let plan =
        plan.and_then(|text| SimulationPlan::from_json(&text).map_err(|error| error.to_string()));
    let plan = plan.map_err(|error| format!("{}: {error}", file.display()))?;
    if *shrink > 0 {
        how.prepare()?;
    }
    let report = one(&plan, narrative.as_deref(), how)?;
    if !report.violations.is_empty() {
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        save_failing_plan::shrink_and_save(&plan, &report, *shrink, &name, how)?;
    }
    Ok(report.violations.is_empty())
}

/// Runs one plan, prints its report, and writes the event log to `narrative` if given.
fn one(
    plan: &SimulationPlan,
    narrative: Option<&Path>,
    how: &PlanRunOptions,
) -> Result<SimulationReport, String> {
    let told = |file: &Path, error| format!("{}: {error}", file.display());
    // Opened before the run, so that a path that cannot be written costs no time.
    let mut lines = match narrative {
        Some(path) => Some((path, File::create(path).map_err(|error| told(path, error))?)),
        None => None,
    };
    let report = how.run(plan, lines.is_some())?;
    say(&report);
    if let Some((path, file)) = &mut lines {
        let text = report.lines.join("\n") + "\n";
        file.write_all(text.as_bytes()).map_err(|error| told(path, error))?;
    }
    Ok(report)
}
