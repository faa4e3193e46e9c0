//! Tests the supervision of background jobs, and the spans of jobs and commands, on a real process.

use conclave_harness::{Cluster, Result, ensure};
use serde_json::{Value, json};

use crate::common::binary;

/// Returns the first line of the node's log whose message starts with `message`, and that satisfies `is_wanted`.
fn log_line(
    cluster: &mut Cluster,
    message: &str,
    is_wanted: impl Fn(&Value) -> bool,
) -> Result<Value> {
    let log = std::fs::read_to_string(cluster.node(1).log_file())?;
    let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let has_message =
        |line: &Value| line["message"].as_str().is_some_and(|text| text.starts_with(message));

    let found = lines.find(|line| has_message(line) && is_wanted(line));
    ensure(found.is_some(), || format!("no matching line {message:?} in:\n{log}"))?;
    Ok(found.unwrap_or_default())
}

#[test]
#[cfg(debug_assertions)]
fn a_job_that_ends_stops_the_node_with_a_code_that_systemd_restarts_on() -> Result<()> {
    // Not `binary()`, which may be a release build without mutants.
    let binary = conclave_harness::BinaryUnderTest::new(env!("CARGO_BIN_EXE_conclave"))?;
    let mut cluster = Cluster::builder(&binary.with_mutant("job_ends")).members(1).prepare()?;

    cluster.node(1).spawn()?;
    let status = cluster.node(1).gone(std::time::Duration::from_secs(60))?;

    assert_eq!(status.code(), Some(70), "{}", cluster.node(1).tail());
    let line =
        log_line(&mut cluster, "a background job has ended", |line| line["level"] == "ERROR")?;
    assert_eq!(line["job"], "key-rotation");

    let unit = include_str!("../../deploy/systemd/conclave.service");
    let is_rule = |line: &&str| line.starts_with("Restart=") || line.contains("ExitStatus=");
    let rules: Vec<_> = unit.lines().filter(is_rule).collect();
    assert_eq!(rules, ["Restart=on-failure", "RestartPreventExitStatus=2"]);
    Ok(())
}

#[test]
fn log_lines_name_their_job_and_command_and_an_orderly_shutdown_exits_with_0() -> Result<()> {
    let builder = Cluster::builder(&binary()?).members(1);
    let mut cluster = builder.node_env(1, "CONCLAVE__LOG__LEVEL", "debug").start()?;
    cluster.init()?;
    cluster.unseal_all()?;

    cluster.node(1).reload()?;
    let request_id = "0b5e7c1a-3f52-4d0e-9a41-6c2d8e7f1b93";
    let created = cluster.cli().json(&["key", "create", "orders", "--request-id", request_id])?;
    assert_eq!(cluster.node(1).terminate()?.code(), Some(0));

    let line = log_line(&mut cluster, "command finished", |line| {
        line["log_index"] == created["log_index"]
    })?;
    let span = json!({"name": "command", "command": "CreateKey", "request_id": request_id});
    assert_eq!(line["spans"], json!([span]));

    let line = log_line(&mut cluster, "SIGHUP", |line| line["peer.refuse"].is_string())?;
    assert_eq!(line["spans"], json!([{"name": "job", "job": "reload"}]));
    Ok(())
}
