//! Fault runs: clients use a cluster while a nemesis breaks it, and their history is checked afterwards.
//!
//! A run consists of phases, each with a new cluster and a history file. `phase` runs one, and `verdict` judges its file
//! alone, so `check` can judge it again without a cluster. `jepsen-like/README.md` is the manual.

mod clients;
mod custodians;
mod final_checks;
mod history;
mod interruption;
mod nemesis;
mod phase;
mod plan;
mod report;
mod statistics;
mod testbed;
mod verdict;

pub use plan::FaultRunArgs;

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use parking_lot::Mutex;

use crate::failure::{Failure, Result, ensure, require};
use report::PhaseReport;
use verdict::Conclusion;

/// Where a run prints its progress.
pub type Printer<'a> = &'a (dyn Fn(&str) + Sync);

/// Runs all phases and writes the report.
pub fn run(args: &FaultRunArgs, say: Printer<'_>) -> Result<()> {
    let phases = args.phases()?;
    let folder =
        args.out.clone().unwrap_or_else(|| format!("target/faults/{}", phases[0].seed).into());
    fs::create_dir_all(&folder).map_err(|error| {
        Failure::harness(format!("cannot create {}: {error}", folder.display()))
    })?;
    interruption::catch()?;
    require(histories(&folder)?.is_empty(), || {
        format!("{} has another run; remove it, or choose another --out", folder.display())
    })?;
    say(&format!("{} phases, seed {}, in {}", phases.len(), phases[0].seed, folder.display()));
    let (waiting, reports) = (Mutex::new(phases.iter()), Mutex::new(Vec::new()));
    let work = || {
        while let Some(phase) = { waiting.lock().next() }.filter(|_| interruption::check().is_ok())
        {
            let file = folder.join(format!("{}.jsonl", phase.name()));
            let report = phase::run(phase, &file).and_then(|()| PhaseReport::of(&file));
            reports.lock().push(report.inspect(|report| say(&report.to_string())));
        }
    };
    thread::scope(|scope| (0..args.jobs).for_each(|_| drop(scope.spawn(work))));
    conclude(&folder, reports.into_inner(), say).and_then(|()| interruption::check())
}

/// Judges the histories in `folder` and writes the report.
pub fn check(folder: &Path, say: Printer<'_>) -> Result<()> {
    let files = histories(folder)?;
    require(!files.is_empty(), || {
        format!("{} has no history; name the folder of a fault run", folder.display())
    })?;
    let reports =
        files.iter().map(|file| PhaseReport::of(file).inspect(|report| say(&report.to_string())));
    conclude(folder, reports.collect(), say)
}

fn histories(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder)
        .map_err(|error| Failure::harness(format!("cannot read {}: {error}", folder.display())))?;
    let mut files: Vec<_> = entries.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    files.retain(|path| path.extension().is_some_and(|it| it == "jsonl"));
    files.sort();
    Ok(files)
}

/// Writes the report. A violation in one phase outweighs any failure in another.
fn conclude(folder: &Path, results: Vec<Result<PhaseReport>>, say: Printer<'_>) -> Result<()> {
    let (mut reports, mut readable) = (Vec::new(), Ok(()));
    for result in results {
        readable = readable.and(result.map(|report| reports.push(report)));
    }
    reports.sort_by(|a, b| a.name.cmp(&b.name));
    let written =
        report::write(folder, &reports).map(|path| say(&format!("report: {}", path.display())));
    let names = |conclusion| {
        let matching = reports.iter().filter(|it| it.verdict.conclusion() == conclusion);
        matching.map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let (violated, undecided) = (names(Conclusion::Violation), names(Conclusion::HarnessFailure));
    ensure(violated.is_empty(), || format!("in {violated}"))?;
    readable.and(written)?;
    require(undecided.is_empty(), || format!("nothing is proven of {undecided}"))
}
