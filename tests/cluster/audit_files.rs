//! Tests that deleting audit files is detected, and that a new node fetches the records from its peers.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use conclave_harness::{Cluster, Result, ensure, wait_until};
use serde_json::Value;

use crate::common::binary;

/// A generous timeout, because a node checks its audit files only twice a minute.
const PATIENCE: Duration = Duration::from_secs(90);

fn files(folder: &Path, prefix: &str) -> Result<Vec<PathBuf>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.path();
        let is_one = name.file_name().is_some_and(|name| {
            let name = name.to_string_lossy();
            name.starts_with(prefix) && !name.ends_with(".aside")
        });
        names.extend(is_one.then_some(name));
    }
    names.sort();
    Ok(names)
}

#[test]
fn what_somebody_removes_is_missed_and_comes_back() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let admin = cluster.cli();
    admin.ok(&["key", "create", "orders"])?;
    admin.stdin(b"data").ok(&["encrypt", "orders"])?;
    let folder = |cluster: &mut Cluster, id| cluster.node(id).config().data_dir.join("audit");
    let cli = cluster.cli();
    let verified = |folder: &Path, out: &str| {
        let found = cli.json(&["audit", "verify", &folder.to_string_lossy()])?;
        let counts = (found["changes"].as_u64(), found["uses"].as_u64());
        ensure(found["ok"] == true, || format!("{out}: {found}"))?;
        Ok::<_, conclave_harness::Failure>(counts)
    };
    let export = cluster.dir().join("export");
    cluster.cli().ok(&["audit", "export", "--out", &export.to_string_lossy()])?;
    let (changes, uses) = verified(&export, "export")?;
    ensure(changes > Some(5) && uses == Some(1), || format!("{changes:?} {uses:?}"))?;

    // A running node raises an alarm when its audit files are deleted.
    let first = folder(&mut cluster, 1);
    let there = || match (files(&first, "changes-"), files(&first, "uses-01-")) {
        (Ok(changes), Ok(uses)) if !changes.is_empty() && !uses.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    };
    wait_until(PATIENCE, "files", there)?;
    for file in [files(&first, "changes-")?, files(&first, "uses-01-")?].concat() {
        fs::remove_file(file)?;
    }
    wait_until(PATIENCE, "an alarm", || {
        let status = cli.json(&["status"]).map_err(|error| error.to_string())?;
        let alarms = status["cluster"]["alarms"].as_array().cloned().unwrap_or_default();
        let changed = |alarm: &&Value| {
            let names =
                |text: &str| ["changes-", "uses-01-"].iter().all(|name| text.contains(name));
            alarm["kind"] == "audit_changed"
                && alarm["node"] == 1
                && alarm["text"].as_str().is_some_and(names)
        };
        alarms.iter().find(changed).map(|_| ()).ok_or(status.to_string())
    })?;
    wait_until(PATIENCE, "the files", there)?;
    // A node that restarts without its audit files fetches the control-plane records from its peers.
    let second = folder(&mut cluster, 2);
    cluster.node(2).kill9()?;
    files(&second, "")?.into_iter().try_for_each(fs::remove_file)?;
    cluster.node(2).start()?;
    for folder in [first, second] {
        wait_until(PATIENCE, "all changes", || match verified(&folder, "") {
            Ok((found, _)) if found >= changes => Ok(()),
            other => Err(format!("{other:?}")),
        })?;
    }
    Ok(())
}
