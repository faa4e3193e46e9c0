//! Runs the example script at the end of the CLI specification, line by line.

use std::fs;
use std::path::Path;

use conclave_harness::cluster::dev::DevClusterProcess;
use conclave_harness::{CliRunner, Failure, Result, Scale, ensure};
use serde_json::Value;

use crate::common::binary;

#[test]
fn the_example_of_the_contract_works() -> Result<()> {
    let work = tempfile::tempdir()?;
    let here = work.path();
    let mut dev = DevClusterProcess::start(&binary()?, &here.join("d"))?;
    let cli = dev.cli(here)?;
    let file = dev.file()?;

    examples_of_the_help(&cli, here)?;
    let made = cli.json(&["key", "create", "orders"])?;
    let new = &made["key"];
    ensure(new["state"] == "Enabled" && new["primary_version"] == 1, || made.to_string())?;

    big_file(&cli, here)?;
    let n3 = cli.clone().addr(&file.nodes[2].api);
    cli.ok(&["key", "disable", "orders", "--yes"])?;
    let refused = n3.run(&["encrypt", "orders", "big", "--out", "x"])?;
    ensure(refused.code == 1 && !here.join("x").exists(), || refused.describe())?;
    let error = n3.refused(&["encrypt", "orders", "big", "--out", "x"], 1, "KEY_STATE")?;
    ensure(error["metadata"]["state"] == "Disabled", || error.to_string())?;

    let leader = cli.json(&["status"])?["cluster"]["leader"].as_u64();
    let leader = leader.ok_or_else(|| Failure::violation("status names no leader"))?;
    dev.kill_node(leader as u32)?;
    cli.ok(&["key", "enable", "orders"])?;
    let status = cli.json(&["status"])?;
    ensure(digests(&status) == 2, || format!("one digest for each living node: {status}"))?;

    cli.ok(&["operator", "seal", "--yes"])?;
    let sealed = cli.run(&["encrypt", "orders", "big", "--out", "x"])?;
    ensure(sealed.code == 3 && !here.join("x").exists(), || sealed.describe())?;
    for number in [1, 3, 5] {
        let share = format!("d/shares/share-{number}.txt");
        cli.ok(&["operator", "unseal", "--share-file", &share])?;
    }
    let status = cli.json(&["status"])?;
    ensure(status["cluster"]["sealed"] == false, || status.to_string())?;

    let ended = dev.terminate()?;
    ensure(ended.success(), || format!("dev ended with {ended}"))
}

/// Checks that the examples in `--help` work when they are pasted in order.
fn examples_of_the_help(cli: &CliRunner, here: &Path) -> Result<()> {
    // The examples use the default folder of `conclave dev`.
    std::os::unix::fs::symlink("d", here.join("conclave-dev"))?;
    cli.ok(&["instance", "create", "examples"])?;
    let cli = cli.clone().var("CONCLAVE_INSTANCE", "examples");
    let elsewhere = [
        // The cluster is already running, initialised and unsealed.
        "conclave dev",
        "conclave operator ",
        // These examples require a role that the first administrator does not have.
        "conclave key purge ",
        "conclave erasure ",
        // This example requires externally wrapped key material; the `imports` tests cover it.
        "conclave key import ",
        // This example names a grant that an AWS client has made; the manual page on grants covers it.
        "conclave role revoke ",
        // Runs for several seconds; `.ci/api` covers it.
        "conclave bench ",
    ];
    for example in conclave_cli::EXAMPLES {
        if elsewhere.iter().any(|start| example.starts_with(start)) {
            continue;
        }
        let args: Vec<&str> = example.split(' ').skip(1).collect();
        let mut out = cli.run(&args)?;
        if out.code == 2 && out.stderr.contains("but no terminal is attached") {
            out = cli.run(&[&args[..], &["--yes"]].concat())?;
        }
        out.done()?;
    }
    Ok(())
}

fn big_file(cli: &CliRunner, here: &Path) -> Result<()> {
    let scale = Scale::from_env().map_err(Failure::harness)?;
    let bytes: Vec<u8> = (0..scale.pick(8, 50) * 1024 * 1024 / 8u64)
        .flat_map(|word| word.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes())
        .collect();
    fs::write(here.join("big"), &bytes)?;
    cli.ok(&["encrypt", "orders", "big", "--out", "big.enc"])?;
    cli.ok(&["decrypt", "big.enc", "--out", "big.dec"])?;
    let back = fs::read(here.join("big.dec"))?;
    ensure(back == bytes, || "the file came back changed".to_owned())
}

/// Counts the state digests that the reachable nodes report, ignoring `null`.
fn digests(status: &Value) -> usize {
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    nodes
        .iter()
        .filter(|node| node["state"] != "unreachable" && node["state_digest"].is_string())
        .count()
}
