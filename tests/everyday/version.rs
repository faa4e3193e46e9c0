//! Tests that the program names its release, its commit and a debug build wherever an operator looks.

use std::fs;
use std::time::Duration;

use conclave_harness::cluster::dev::DevClusterProcess;
use conclave_harness::{CliRunner, Cluster, Failure, Result, ensure};

use crate::common::binary;

const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Checks the form of `--version`. Returns the commit, if there is one, and whether the program is a debug build.
fn reported_build(cli: &CliRunner) -> Result<(Option<String>, bool)> {
    let text = String::from_utf8_lossy(&cli.ok(&["--version"])?.stdout).into_owned();
    let malformed = || Failure::violation(format!("--version printed {text:?}"));
    let rest = text.strip_prefix(&format!("conclave {RELEASE}")).ok_or_else(malformed)?;
    let (suffix, other_lines) = rest.split_once('\n').ok_or_else(malformed)?;
    let commit = suffix.strip_prefix(" (").and_then(|it| it.strip_suffix(')'));
    let commit = commit.filter(|it| it.len() == 12 && it.bytes().all(|it| it.is_ascii_hexdigit()));
    // Only debug builds have this option.
    let is_debug = cli.run(&["server", "--test-mutant", "x", "--help"])?.code == 0;
    let expected_lines = if is_debug { "debug build\n" } else { "" };
    if (commit.is_none() && !suffix.is_empty()) || other_lines != expected_lines {
        return Err(malformed());
    }
    Ok((commit.map(str::to_owned), is_debug))
}

#[test]
fn status_metrics_and_the_log_name_the_build_that_version_prints() -> Result<()> {
    let mut cluster = Cluster::builder(&binary()?).members(1).start()?;
    let (commit, is_debug) = reported_build(&cluster.cli_operator(1))?;
    let version = commit.as_ref().map_or(RELEASE.to_owned(), |it| format!("{RELEASE}+{it}"));
    cluster.init()?;
    cluster.unseal_all()?;

    let status = cluster.cli().json(&["status"])?;
    ensure(status["nodes"][0]["version"] == version, || status.to_string())?;
    let table = cluster.cli().ok(&["status"])?.text();
    ensure(table.trim_end().ends_with(&format!(" {version}")), || table.clone())?;

    let (_, metrics) = cluster.probe(1, "/metrics")?;
    let commit = commit.unwrap_or_default();
    let line = format!("conclave_build_info{{version=\"{RELEASE}\",commit=\"{commit}\"}} 1");
    ensure(metrics.lines().any(|it| it == line), || format!("no {line} in {metrics}"))?;

    let log = fs::read_to_string(cluster.node(1).log_file())?;
    ensure(log.contains(&version) && log.contains("this is a debug build") == is_debug, || {
        log.clone()
    })
}

#[test]
fn dev_says_when_to_use_a_release_build_and_ends_with_ready() -> Result<()> {
    let work = tempfile::tempdir()?;
    let (_, is_debug) = reported_build(&CliRunner::new(binary()?, work.path()))?;
    let options = ["--nodes", "1", "--exit"];
    let mut dev = DevClusterProcess::spawn(&binary()?, &work.path().join("d"), &options)?;
    let status = dev.process().wait_exit(Duration::from_secs(150))?;
    let output = dev.process().stdout()?;
    let has_advice =
        output.contains("debug build") && output.contains("cargo run --release -- dev");
    ensure(status.success() && has_advice == is_debug && output.ends_with("\nready\n"), || {
        format!("{status}: {output}")
    })
}
