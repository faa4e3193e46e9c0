//! Tests that scheduled backups run unattended and are not deleted by accident.

use std::fs;
use std::path::{Path, PathBuf};

use conclave_harness::terminal::Terminal;
use conclave_harness::{CliRunner, Cluster, Failure, Result, ensure, wait_until};
use serde_json::Value;

use crate::common::{all_of, binary, contains_all, single_node};
use crate::scheduled_backups::{BACKED_UP_WITHIN, alarm_is, backup_with};

const GUIDE: &str = include_str!("../../docs/operations/install-by-hand.md");
const UNIT: &str = include_str!("../../deploy/systemd/conclave.service");
/// The backup folder that the guide recommends: in the systemd unit's state directory, next to the data directory.
const GUIDE_FOLDER: &str = "/var/lib/conclave/backups";

#[test]
fn a_cluster_with_keys_alarms_until_the_guide_is_followed() -> Result<()> {
    let cluster = Cluster::unsealed(&binary()?)?;
    let admin = cluster.cli();
    alarm_is(&admin, false)?;
    admin.ok(&["key", "create", "orders"])?;
    alarm_is(&admin, true)?;
    contains_all("status", &admin.ok(&["status"])?.text(), &["operator snapshot schedule --to"])?;

    ensure(UNIT.lines().any(|line| line == "StateDirectory=conclave"), || UNIT.to_owned())?;
    let folder = cluster.dir().join("backups");
    let section = GUIDE.split("\n## ").find(|section| section.starts_with("5. Backups"));
    let section = section.ok_or_else(|| Failure::violation("the guide sets no backup up"))?;
    for line in section.lines().filter_map(|line| line.strip_prefix("conclave ")) {
        let line = line.replace(GUIDE_FOLDER, &folder.to_string_lossy());
        admin.ok(&line.split_whitespace().collect::<Vec<_>>())?;
    }
    let file = backup_with(&admin, "orders")?;
    ensure(file.starts_with(&folder), || file.display().to_string())?;
    alarm_is(&admin, false)?;

    // A manual backup also clears the alarm, even if a follower makes it.
    let olga = |node| cluster.cli_at(node).token(&cluster.dir().join("olga.token"));
    olga(1).ok(&["operator", "snapshot", "schedule", "off"])?;
    alarm_is(&admin, true)?;
    let leader = cluster.wait_leader(&cluster.ids())?;
    olga(cluster.others(&[leader])[0]).ok(&["operator", "snapshot", "save", "--out", "saved"])?;
    alarm_is(&cluster.cli_at(leader), false)
}

#[test]
fn a_lower_keep_asks_before_it_deletes_and_is_audited() -> Result<()> {
    let cluster = single_node(&[])?;
    let (admin, olga) = (cluster.cli(), cluster.cli().token(&cluster.create_operator()?));
    let folder = cluster.dir().join("backups");
    let to = folder.to_string_lossy();
    let at_terminal = |keep: &str, answer: &str| {
        let mut terminal = Terminal::start(
            &olga,
            &["operator", "snapshot", "schedule", "--to", &to, "--keep", keep],
        )?;
        terminal.press(&format!("{answer}\n"))?;
        terminal.end()
    };
    admin.ok(&["key", "create", "orders"])?;
    let (code, screen) = at_terminal("4", "no")?;
    ensure(code == 0, || format!("nothing is deleted, so there is no question:\n{screen}"))?;
    let newest = backup_with(&admin, "orders")?;
    let name = newest.file_name().unwrap_or_default().to_string_lossy();
    let (prefix, _) = name.rsplit_once('-').unwrap_or_default();
    for day in 1..=3 {
        fs::copy(&newest, folder.join(format!("{prefix}-2020010{day}T000000Z.backup")))?;
    }

    let (code, screen) = at_terminal("1", "no")?;
    let keep = olga.json(&["operator", "snapshot", "schedule"])?["schedule"]["keep"].take();
    all_of([
        ensure(code == 2 && keep == 4, || format!("the schedule changed unasked:\n{screen}")),
        contains_all("the question", &screen, &["3 files", "20200101T000000Z", "20200103T000000Z"]),
        is_audited(&admin, "4", &to),
    ])?;

    // Turning the schedule off keeps the files, so a later schedule can still delete them.
    olga.ok(&["operator", "snapshot", "schedule", "off"])?;
    let (code, screen) = at_terminal("1", "yes")?;
    ensure(code == 0 && screen.contains("3 files"), || screen.clone())?;
    wait_until(BACKED_UP_WITHIN, "the deletion of three files", || match files(&folder) {
        left if left == [newest.clone()] => Ok(()),
        left => Err(format!("{left:?}")),
    })?;
    is_audited(&admin, "1", &to)
}

fn is_audited(admin: &CliRunner, keep: &str, folder: &str) -> Result<()> {
    let records = admin.json(&["audit", "list"])?["records"].take();
    let has_setting = |record: &Value| {
        let about = &record["about"];
        about["keep"] == keep && about["folder"] == folder && about["every_s"] == "21600"
    };
    let is_found = records.as_array().into_iter().flatten().any(has_setting);
    ensure(is_found, || format!("no audit record has the schedule: {records}"))
}

fn files(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
