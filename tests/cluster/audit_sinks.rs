//! Tests that audit sinks receive each record at least once, and that a stuck sink blocks nothing else.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use conclave_harness::{Cluster, Failure, Result, ensure, wait_until};
use serde_json::Value;

use crate::common::binary;

const PATIENCE: Duration = Duration::from_secs(60);

/// The bytes that a mock sink has received.
type ReceivedSinkBytes = Arc<Mutex<Vec<u8>>>;

/// Starts a mock TCP sink that stores all input. It replies to each request with `answer`, unless that is empty.
fn listen(answer: &'static [u8]) -> Result<(u16, ReceivedSinkBytes)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (port, arrived) = (listener.local_addr()?.port(), ReceivedSinkBytes::default());
    let all = arrived.clone();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let all = all.clone();
            thread::spawn(move || take(stream, answer, &all));
        }
    });
    Ok((port, arrived))
}

fn take(mut stream: TcpStream, answer: &[u8], all: &ReceivedSinkBytes) {
    let mut buffer = vec![0; 65_536];
    while let Ok(count @ 1..) = stream.read(&mut buffer) {
        let mut all = all.lock();
        all.extend_from_slice(&buffer[..count]);
        // A request is complete when the input ends with the last JSON line of its body.
        if !answer.is_empty() && all.ends_with(b"}\n") && stream.write_all(answer).is_err() {
            return;
        }
    }
}

/// Extracts the hashes of all audit records in `text`.
fn hashes(text: &str) -> BTreeSet<String> {
    let lines = text.split("{\"about\"").skip(1).filter_map(|rest| {
        let line = format!("{{\"about\"{rest}");
        let mut values = serde_json::Deserializer::from_str(&line).into_iter::<Value>();
        values.next()?.ok()?["hash"].as_str().map(str::to_owned)
    });
    lines.collect()
}

#[test]
fn records_arrive_and_a_stuck_place_holds_up_nobody() -> Result<()> {
    let kept = tempfile::tempdir()?;
    let (file, token) = (kept.path().join("audit.jsonl"), kept.path().join("token"));
    fs::write(&token, "let-me-in\n")?;
    let (syslog, by_syslog) = listen(b"")?;
    let (web, by_web) = listen(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")?;
    // A stuck sink: it never responds, and refuses connections once the kernel's backlog is full.
    let stuck = TcpListener::bind("127.0.0.1:0")?;
    let sinks = format!(
        "[{{name = \"file\", to = \"file://{}\"}}, {{name = \"log\", to = \"syslog+tcp://127.0.0.1:{syslog}\"}}, \
         {{name = \"web\", to = \"http://127.0.0.1:{web}/in\", token_file = \"{}\"}}, \
         {{name = \"stuck\", to = \"http://127.0.0.1:{}/\"}}]",
        file.display(),
        token.display(),
        stuck.local_addr()?.port(),
    );
    let builder = Cluster::builder(&binary()?).node_env(1, "CONCLAVE__AUDIT__SINKS", sinks);
    let mut cluster = builder.start()?;
    cluster.init()?;
    cluster.unseal(1)?;
    cluster.wait_unsealed(&cluster.ids())?;
    let used = |cluster: &Cluster| cluster.cli_at(1).stdin(b"data").ok(&["encrypt", "orders"]);
    cluster.cli().ok(&["key", "create", "orders"])?;
    used(&cluster)?;
    // Records that are written while a sink is unreachable, or before the node is killed, are delivered later.
    let aside = kept.path().join("aside");
    fs::create_dir(&aside)?;
    wait_until(PATIENCE, "the file", || fs::metadata(&file).map_err(|error| error.to_string()))?;
    fs::rename(&file, aside.join("first"))?;
    fs::create_dir(&file)?;
    used(&cluster)?;
    cluster.node(1).kill9()?;
    cluster.node(1).start()?;
    cluster.unseal(2)?;
    cluster.wait_unsealed(&[1])?;
    used(&cluster)?;
    fs::remove_dir(&file)?;

    let alarm = wait_until(PATIENCE, "an alarm", || {
        let status = cluster.cli().json(&["status"]).map_err(|error| error.to_string())?;
        let alarms = status["cluster"]["alarms"].as_array().cloned().unwrap_or_default();
        let stuck = alarms.into_iter().find(|alarm| alarm["kind"] == "sink_stuck");
        stuck.map(|alarm| alarm["text"].to_string()).ok_or(status.to_string())
    })?;
    ensure(alarm.contains("stuck") && !alarm.contains("web"), || alarm.clone())?;
    used(&cluster)?;
    let expected = recorded(&cluster, kept.path())?;
    let arrived = || {
        let text = |path: &Path| fs::read_to_string(path).unwrap_or_default();
        let by_file = text(&aside.join("first")) + &text(&file);
        let text = |all: &ReceivedSinkBytes| String::from_utf8_lossy(&all.lock()).into_owned();
        for (name, text) in [("file", by_file), ("log", text(&by_syslog)), ("web", text(&by_web))] {
            let missing = expected.difference(&hashes(&text)).count();
            if missing > 0 {
                return Err(format!("{name}: {missing} of {} are missing", expected.len()));
            }
        }
        Ok(())
    };
    wait_until(PATIENCE, "all records at all places", arrived)?;
    let web = String::from_utf8_lossy(&by_web.lock()).to_lowercase();
    ensure(web.contains("authorization: bearer let-me-in"), || web.clone())
}

/// Exports the audit log and returns the hashes of all control-plane records and of node 1's key uses.
fn recorded(cluster: &Cluster, kept: &Path) -> Result<BTreeSet<String>> {
    let export = kept.join("export");
    cluster.cli().ok(&["audit", "export", "--out", &export.to_string_lossy()])?;
    let mut all = BTreeSet::new();
    for entry in fs::read_dir(&export).map_err(Failure::from)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.starts_with("changes") || name.starts_with("uses-node-1") {
            let text = fs::read_to_string(&path)?;
            let lines = text.lines().filter(|line| !line.contains("AnchorAudit"));
            all.extend(lines.flat_map(hashes));
        }
    }
    ensure(all.len() > 8, || format!("{all:?}"))?;
    Ok(all)
}
