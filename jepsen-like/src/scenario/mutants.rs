//! Mutation test: the revocation workload must detect each mutant of the read path, proving that it can fail.

use super::{ScenarioContext, ScenarioReport, revocation};
use crate::binary::BinaryUnderTest;
use crate::cli::CliRunner;
use crate::cluster::{Cluster, directory};
use crate::failure::{Failure, Result, require};
use crate::history::History;
use crate::workload::revocation::RevocationCheckMode;

/// Read path mutants: skip the read barrier, join a barrier round already sent, authorize before the barrier.
pub const READ_PATH: [&str; 3] = ["no_read_barrier", "join_sent_round", "authorize_before_barrier"];

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let binary = context.mutant_binary.as_ref().ok_or_else(|| {
        Failure::harness(
            "give --mutant-bin PATH: a debug build of conclave, as `cargo build` makes it",
        )
    })?;
    has_mutants(binary)?;
    let mut report = ScenarioReport::default();
    for mutant in READ_PATH {
        let rounds = caught_after(context, binary, mutant)?;
        report.count(mutant, rounds);
    }
    // Control run: the same binary must pass without a mutant, so the failures come from the mutants alone.
    let cluster = Cluster::unsealed(binary)?;
    let rounds = context.scale.pick(30, 300);
    let history = History::default();
    let clean = revocation::on_nodes(
        context,
        &cluster,
        &cluster.ids(),
        rounds,
        RevocationCheckMode::Both,
        &history,
    )
    .map_err(|failure| cluster.with_logs(failure.context("no mutant chosen")))?;
    report.count("clean_rounds", clean.rounds);
    Ok(report)
}

/// Checks that the binary accepts `--test-mutant`, which only debug builds do.
fn has_mutants(binary: &BinaryUnderTest) -> Result<()> {
    let dir = directory()?;
    let args = ["server", "--config", "absent.toml", "--test-mutant", READ_PATH[0]];
    let out = CliRunner::new(binary.clone(), dir.path()).run(&args)?;
    require(!out.stderr.contains("--test-mutant"), || {
        let path = binary.path().display();
        format!("{path} is not a debug build: it has no mutants\n{}", out.describe())
    })
}

/// Runs the revocation workload against `mutant`, and returns the number of key uses until it was detected.
fn caught_after(context: &ScenarioContext, binary: &BinaryUnderTest, mutant: &str) -> Result<u64> {
    let rounds = context.scale.pick(300, 1_000);
    let mut cluster = Cluster::unsealed(&binary.clone().with_mutant(mutant))?;
    let (history, ids) = (History::default(), cluster.ids());
    let outcome = revocation::on_nodes(
        context,
        &cluster,
        &ids,
        rounds,
        RevocationCheckMode::Disables,
        &history,
    )
    .and_then(|_| revocation::rounds_with_paused_follower(context, &mut cluster, rounds, &history));
    match outcome {
        Err(Failure::Violation(text)) if text.contains("after its disable had returned") => {
            Ok(history.events().len() as u64)
        }
        Err(failure) => Err(cluster.with_logs(failure.context(format!("mutant {mutant}")))),
        Ok(uses) => Err(Failure::violation(format!(
            "mutant {mutant} was not caught in {rounds} rounds and as many with a follower asleep: \
             the check does not see what it claims ({uses:?})"
        ))),
    }
}
