//! Tests that a reader of a node's output can leave or stall, and that audit records reach a pipe once.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, PipeWriter, Write};
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use conclave_harness::{Cluster, Result, ensure};
use serde_json::Value;

use crate::common::binary;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A single node whose output the test controls. It is killed on drop.
struct PipedNode(Child, Cluster);

impl PipedNode {
    fn unsealed(extra: &str, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Result<Self> {
        let mut cluster = Cluster::builder(&binary()?).members(1).extra(extra).prepare()?;
        let mut command = cluster.binary().command(&[]);
        command.arg("server").arg("--config").arg(cluster.node(1).config_file());
        let node = Self(command.stdout(stdout).stderr(stderr).spawn()?, cluster);
        node.1.init()?;
        node.1.unseal_all()?;
        node.1.cli().ok(&["key", "create", "orders"])?;
        Ok(node)
    }

    fn terminate(&mut self) -> Result<()> {
        self.1.cli().script(&format!("kill {}", self.0.id()))?;
        let status = self.1.wait(WAIT_TIMEOUT, "the node's exit", || {
            self.0.try_wait().unwrap().ok_or_else(String::new)
        })?;
        ensure(status.success(), || status.to_string())
    }
}

impl Drop for PipedNode {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_node_outlives_the_reader_of_its_log_and_counts_the_lost_lines() -> Result<()> {
    let (_, writer) = io::pipe()?;
    let mut node = PipedNode::unsealed("", writer.try_clone()?, writer)?;
    let metrics = node.1.probe(1, "/metrics")?.1;
    let dropped =
        metrics.lines().find_map(|line| line.strip_prefix("conclave_log_lines_dropped_total "));
    ensure(dropped.is_some_and(|count| count != "0"), || metrics.clone())?;
    node.terminate()
}

#[test]
fn a_node_starts_serves_and_stops_while_nobody_reads_its_output() -> Result<()> {
    let (_reader, writer) = io::pipe()?;
    let mut filler: PipeWriter = writer.try_clone()?;
    // Keeps the pipe full until the reader is dropped.
    std::thread::spawn(move || while filler.write_all(&[b'\n'; 4_096]).is_ok() {});
    let sink = "[audit]\nsinks = [{name = \"out\", to = \"file:///dev/stdout\"}]\n";
    let mut node = PipedNode::unsealed(sink, writer.try_clone()?, writer)?;
    node.1.cli().ok(&["encrypt", "orders"])?;
    node.terminate()
}

#[test]
fn a_sink_on_stdout_gets_each_record_once() -> Result<()> {
    let ((reader, writer), (sender, lines)) = (io::pipe()?, mpsc::channel());
    std::thread::spawn(move || {
        BufReader::new(reader).lines().try_for_each(|line| sender.send(line.unwrap()))
    });
    let sink = "[audit]\nsinks = [{name = \"out\", to = \"file:///dev/stdout\"}]\n";
    let node = PipedNode::unsealed(sink, writer, Stdio::null())?;
    let mut hashes = BTreeSet::new();
    // Each command comes after the record of the one before, and so in a later batch.
    for (command, action) in
        [("encrypt orders", "Encrypt"), ("key rotate orders", "RotateKey"), ("random", "Random")]
    {
        node.1.cli().ok(&command.split(' ').collect::<Vec<_>>())?;
        loop {
            let line = lines.recv_timeout(WAIT_TIMEOUT).unwrap();
            if line != "ready" {
                let record: Value = serde_json::from_str(&line).unwrap();
                ensure(hashes.insert(record["hash"].to_string()), || format!("twice: {line}"))?;
                if record["action"] == action {
                    break;
                }
            }
        }
    }
    Ok(())
}

/// `ProtectSystem=strict` leaves only the unit's own directories writable, and journald drops bursts by default.
#[test]
fn the_unit_allows_the_sinks_that_the_manual_shows() {
    let unit = include_str!("../../deploy/systemd/conclave.service");
    let setting =
        |name: &str| unit.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let writable = format!("/var/log/{}/", setting("LogsDirectory").unwrap());
    let page = include_str!("../../docs/operations/audit.md");
    let paths: Vec<_> = page.split("to = \"file://").skip(1).collect();
    assert!(!paths.is_empty() && paths.iter().all(|path| path.starts_with(&writable)));
    assert_eq!(setting("LogRateLimitIntervalSec"), Some("0"));
}
