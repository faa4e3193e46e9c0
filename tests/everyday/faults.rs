//! Fault injection tests under load. `jepsen-like` runs the same scenarios for longer, on a release build.

use conclave_harness::scale::seed_from_env;
use conclave_harness::scenario::{ScenarioContext, ScenarioReport, kill_all, revocation};
use conclave_harness::{Failure, Result, Scale};

/// Kills all three nodes with commands in flight. Every acknowledged command must be applied exactly once.
#[test]
fn nothing_acknowledged_is_lost_when_all_nodes_are_killed() -> Result<()> {
    run("kill-all", kill_all::run)
}

/// No key use that starts after a disable has returned may succeed: on any node, with a node down, or on a stale leader
/// that was paused during the disable.
#[test]
fn a_disabled_key_is_not_used_anywhere() -> Result<()> {
    run("revocation", revocation::run)
}

fn run(name: &str, scenario: fn(&ScenarioContext) -> Result<ScenarioReport>) -> Result<()> {
    let context = ScenarioContext {
        binary: crate::common::binary()?,
        mutant_binary: None,
        old_binary: None,
        scale: Scale::from_env().map_err(Failure::harness)?,
        seed: seed_from_env().map_err(Failure::harness)?,
    };
    let again = format!("{name}: CONCLAVE_TEST_SEED={}", context.seed);
    println!("{again}");
    let report = scenario(&context).map_err(|failure| failure.context(&again))?;
    println!("{name}: {report}");
    Ok(())
}
