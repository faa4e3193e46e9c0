//! Tests that a dropped history leaves the audit logs verifiable, and that no other removal passes for it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use conclave_core::audit::journal::{LINK_BYTES, empty_frame, parse_frame};
use conclave_harness::{CliRunner, Result, ensure, wait_until};
use serde_json::{Value, json};
use uuid::Uuid;

use super::erasure::{files_with, run, start, wait_open};
use crate::common::contains_all;

/// Size of the header of a file of use records.
const SEGMENT_HEADER: usize = 180;

fn actions(auditor: &CliRunner, key: &str) -> Result<Vec<Value>> {
    let listed = run(auditor, &format!("audit list --key {key}"))?;
    Ok(listed["records"].as_array().into_iter().flatten().map(|it| it["action"].clone()).collect())
}

#[test]
fn a_dropped_history_is_gone_and_the_rest_verifies() -> Result<()> {
    let (mut cluster, auditor) = start(3, "every_s = 1", "--preset scheduled")?;
    let admin = cluster.cli().var("CONCLAVE_INSTANCE", "brief");
    let create = |alias: &str| {
        let id = run(&admin, &format!("key create {alias}"))?["key"]["id"].take();
        Result::Ok(id.as_str().unwrap_or_default().to_owned())
    };
    let (doomed, other) = (create("doomed")?, create("other")?);
    for node in cluster.ids() {
        for key in [&doomed, &doomed, &other, &doomed] {
            cluster.cli_at(node).stdin(b"data").ok(&["encrypt", key])?;
        }
    }
    run(&admin, "key rotate doomed")?;
    run(&admin, "role bind Reader --principal audrey --scope key:doomed")?;
    let (before, of_other) = (actions(&auditor, &doomed)?, actions(&auditor, &other)?);
    ensure(before.len() >= 11, || format!("{before:?}"))?;
    let earlier_report = run(&auditor, "audit report")?;
    run(&auditor, "audit export --out before")?;

    // One node is sealed, so the others document its removals.
    let sealed = cluster.others(&[cluster.wait_leader(&cluster.ids())?])[0];
    cluster.node(sealed).terminate()?;
    cluster.node(sealed).start()?;
    run(&admin, "key delete doomed --yes")?;
    let at_once = actions(&auditor, &doomed)?;
    ensure(at_once == ["DeleteKey"], || format!("{at_once:?}"))?;
    wait_open(&auditor, &format!("key erasure {doomed}"), &[])?;
    ensure(actions(&auditor, &other)? == of_other, || "another history has changed".to_owned())?;

    let report = run(&auditor, "audit report")?;
    let has_receipts = report["statement"]["signed_receipts"].as_array().map(Vec::len) == Some(3);
    let has_history =
        ["doomed", &format!("key:{doomed}")].iter().any(|trace| report.to_string().contains(trace));
    ensure(has_receipts && !has_history, || report.to_string())?;

    let id = Uuid::parse_str(&doomed).unwrap_or_default();
    for node in cluster.ids() {
        let folder = cluster.dir().join(format!("node-{node}/data/audit"));
        let mut files = files_with(&folder, id.as_bytes())?;
        files.retain(|file| file.to_string_lossy().contains("uses-"));
        files.extend(files_with(&folder, b"RotateKey")?);
        ensure(files.is_empty(), || format!("records are left in {files:?}"))?;
        let verified = run(&auditor, &format!("audit verify {}", folder.display()))?;
        ensure(verified["removed"] == 6 && verified["removed_unconfirmed"] == 0, || {
            verified.to_string()
        })?;
    }
    run(&auditor, "audit export --out after")?;
    let verified = run(&auditor, "audit verify after --anchors after/changes.jsonl")?;
    ensure(verified["removed"] == 12 && verified["removed_unconfirmed"] == 0, || {
        verified.to_string()
    })?;
    check_reports(&auditor, cluster.dir(), &earlier_report)?;
    // Records that were saved earlier still match, but cannot vouch for the later removals.
    let early = auditor.ok(&["audit", "verify", "after", "--anchors", "before/changes.jsonl"])?;
    contains_all("the result", &early.text(), &["intact", "Warning: for 12 removed records"])?;
    let has_no_alarm = || match run(&cluster.cli(), "status") {
        Ok(status) if !status.to_string().contains("audit_changed") => Ok(()),
        other => Err(format!("{other:?}")),
    };
    wait_until(Duration::from_secs(5), "a status without an audit alarm", has_no_alarm)?;
    cluster.kill_all()?;
    forged_placeholders_are_reported(&auditor, cluster.dir(), id)
}

fn forged_placeholders_are_reported(cli: &CliRunner, dir: &Path, purged: Uuid) -> Result<()> {
    let is_reported = |folder: &str| {
        let out = cli.run(&["audit", "verify", folder])?;
        ensure(out.code == 1 && out.text().contains("no DropHistory record"), || out.describe())
    };
    let changes = dir.join("after/changes.jsonl");
    let lines = fs::read_to_string(&changes)?;
    let mut records = lines
        .lines()
        .map(serde_json::from_str)
        .collect::<serde_json::Result<Vec<Value>>>()
        .expect("JSON lines");
    let mut placeholder =
        records.iter().find(|it| it["action"] == "Removed").cloned().unwrap_or_default();
    for record in
        records.iter_mut().filter(|it| it["action"] == "CreateKey" && it["key_id"] != json!(purged))
    {
        ["seq", "prev", "hash", "at"]
            .into_iter()
            .for_each(|field| placeholder[field] = record[field].take());
        *record = placeholder.clone();
    }
    fs::write(&changes, records.iter().map(|record| format!("{record}\n")).collect::<String>())?;
    is_reported("after")?;

    for file in files_with(&dir.join("node-1/data/audit"), b"")? {
        let (mut bytes, mut at) = (fs::read(&file)?, SEGMENT_HEADER);
        while let Some(frame) = bytes.get(at..).and_then(|rest| parse_frame(rest).ok()) {
            if frame.recorded.key.is_some() {
                empty_frame(&mut bytes[at - LINK_BYTES..at + frame.bytes]);
            }
            at += frame.bytes;
        }
        fs::write(&file, bytes)?;
    }
    is_reported("node-1/data/audit")
}

/// A report from before the purge still verifies, except for its erased rows. A later report cannot claim such rows.
fn check_reports(auditor: &CliRunner, folder: &Path, earlier: &Value) -> Result<()> {
    let later = run(auditor, "audit report")?;
    run(auditor, "audit export --out reported")?;
    let mut forged = later.clone();
    forged["history"]["grants"] = earlier["history"]["grants"].clone();

    // The two rows are the grant on the key, and the new exception for the dropped records.
    for (report, field, expected) in [
        (earlier, "/report/erased_rows", json!(2)),
        (&later, "/report/erased_rows", json!(0)),
        (&forged, "/report/first_difference/section", json!("grants")),
    ] {
        fs::write(folder.join("report.json"), report.to_string())?;
        let output = auditor.run(&[
            "audit",
            "verify",
            "reported",
            "--report",
            "report.json",
            "-o",
            "json",
        ])?;
        ensure(output.json()?.pointer(field) == Some(&expected), || output.describe())?;
    }
    Ok(())
}
