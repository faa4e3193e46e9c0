//! The options of the program, and what each does.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use conclave_core::limits::MAX_VERSIONS_PER_KEY;
use conclave_simulator::measure::CASES;
use conclave_simulator::measure::version_cost::VersionCost;

use super::budget::{self, InstructionBudget};
use super::comparison::{self, BudgetComparison};
use super::{callgrind, case_runner};

/// Counts the instructions of the hot path under valgrind and compares them with the budget
///
/// Ends with 0 if every count is within the tolerance, with 1 if one is not, on either side, and
/// with 2 if nothing could be compared.
#[derive(Parser)]
#[command(version)]
struct Cli {
    /// Only these cases [default: all]
    #[arg(value_name = "CASE", value_parser = PossibleValuesParser::new(CASES))]
    cases: Vec<String>,
    /// The budget
    #[arg(long, value_name = "FILE", default_value = budget::FILE)]
    budget: PathBuf,
    /// Writes what was counted into the budget
    #[arg(long, conflicts_with_all = ["cases", "count"])]
    record: bool,
    /// Compares the CPU time of calls with a key of 10,000 versions and a key of one, without valgrind
    #[arg(long, conflicts_with_all = ["cases", "record", "count"])]
    version_cost: bool,
    /// Runs one case so that callgrind can count it
    #[arg(long, hide = true, value_name = "CASE", conflicts_with = "cases")]
    count: Option<String>,
}

pub(super) fn main() -> ExitCode {
    match run(&Cli::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("instructions: {why}");
            ExitCode::from(2)
        }
    }
}

/// Executes the command line. Returns true if all counts are within the budget.
fn run(cli: &Cli) -> Result<bool, String> {
    if let Some(case) = &cli.count {
        println!("{}", case_runner::run(case));
        return Ok(true);
    }
    if cli.version_cost {
        let cost = VersionCost::measure(MAX_VERSIONS_PER_KEY, 5_000);
        println!("{cost:.3?}");
        return Ok(cost.is_acceptable());
    }
    check_machine()?;
    let valgrind = callgrind::version()?;
    let budget = InstructionBudget::read(&cli.budget)?;
    if cli.record {
        return record(cli, budget, valgrind);
    }
    budget.check_compiler(budget::RUSTC)?;
    let cases = CASES
        .into_iter()
        .filter(|case| cli.cases.is_empty() || cli.cases.iter().any(|chosen| chosen == case));
    let mut verdicts = Vec::new();
    println!("{}", comparison::HEAD);
    for case in cases {
        let verdict = BudgetComparison::of(case, callgrind::count(case)?, &budget);
        println!("{verdict}");
        verdicts.push(verdict);
    }
    let complaints: Vec<_> = verdicts.iter().filter_map(BudgetComparison::complaint).collect();
    if !complaints.is_empty() {
        eprintln!("\n{}\n{}", complaints.join("\n"), budget.mismatch_advice(&valgrind));
    }
    Ok(complaints.is_empty())
}

fn record(cli: &Cli, mut budget: InstructionBudget, valgrind: String) -> Result<bool, String> {
    let before = budget.clone();
    budget.reset_for_recording(valgrind);
    println!("{}", comparison::HEAD);
    for case in CASES {
        let count = callgrind::count(case)?;
        println!("{}", BudgetComparison::of(case, count, &before));
        budget.set(case, count);
    }
    budget.write(&cli.budget)?;
    println!("written: {}", cli.budget.display());
    Ok(true)
}

/// Requires a release build on x86-64 with AVX2 and AES-NI: the ciphers run other code on other CPUs.
fn check_machine() -> Result<(), String> {
    if cfg!(debug_assertions) {
        return Err("the budget is for a release build: build this with --release".to_owned());
    }
    #[cfg(target_arch = "x86_64")]
    if std::is_x86_feature_detected!("avx2") && std::is_x86_feature_detected!("aes") {
        return Ok(());
    }
    Err("the budget is for x86-64 with AVX2 and AES-NI; count on such a machine".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
