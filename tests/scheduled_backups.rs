//! Waits for scheduled backups and their alarm.

use std::path::PathBuf;
use std::time::Duration;

use conclave_harness::{CliRunner, Result, ensure, wait_until};

/// The timeout for a change to reach a backup. A node polls for changes every five seconds.
pub const BACKED_UP_WITHIN: Duration = Duration::from_secs(30);

/// Waits until the responding node has a backup that contains the key, and returns the backup's path.
pub fn backup_with(cli: &CliRunner, key: &str) -> Result<PathBuf> {
    wait_until(BACKED_UP_WITHIN, "a backup of the key", || {
        let shown = cli.json(&["key", "show", key]).map_err(|error| error.to_string())?;
        shown["key"]["backup"]["file"].as_str().map(PathBuf::from).ok_or_else(|| shown.to_string())
    })
}

/// Checks that the `backup_missing` alarm is raised if and only if `expected` is true.
pub fn alarm_is(cli: &CliRunner, expected: bool) -> Result<()> {
    let alarms = cli.json(&["status"])?["cluster"]["alarms"].take();
    let stands = alarms.as_array().into_iter().flatten().any(|it| it["kind"] == "backup_missing");
    ensure(stands == expected, || format!("expected backup_missing to be {expected}: {alarms}"))
}
