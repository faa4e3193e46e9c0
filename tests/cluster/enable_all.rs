//! `conclave key enable --all`.

use conclave_harness::terminal::Terminal;
use conclave_harness::{CliRunner, Result, ensure};
use serde_json::{Value, json};

use crate::common::{contains_all, single_node};

/// One key more than fits on a page of the key list.
const MANY: usize = 101;

fn disabled_key(cli: &CliRunner, alias: &str) -> Result<()> {
    cli.ok(&["key", "create", alias])?;
    cli.ok(&["key", "disable", alias, "--yes"]).map(drop)
}

fn aliases(keys: &Value) -> Value {
    keys.as_array().into_iter().flatten().map(|key| key["aliases"][0].clone()).collect()
}

#[test]
fn all_disabled_keys_are_enabled_despite_refusals() -> Result<()> {
    let cluster = single_node(&[])?;
    let admin = cluster.cli();
    admin.ok(&["principal", "create", "mary"])?;
    admin.ok(&["role", "bind", "Manager", "--principal", "mary"])?;
    // This preset refuses to enable a key for 30 seconds after it was disabled.
    admin.ok(&["instance", "create", "cooling", "--preset", "soft-delete"])?;
    admin.ok(&["instance", "create", "shop"])?;
    let [cooling, shop] = ["cooling", "shop"].map(|it| admin.clone().var("CONCLAVE_INSTANCE", it));
    for number in 0..MANY {
        disabled_key(&shop, &format!("key-{number}"))?;
    }
    disabled_key(&admin, "guarded")?;
    admin.ok(&[
        "policy",
        "set",
        "key:guarded",
        "--operations",
        "EnableKey",
        "--approvers",
        "2",
        "--yes",
    ])?;
    disabled_key(&admin, "plain")?;
    admin.ok(&["key", "create", "leaving"])?;
    admin.ok(&["key", "delete", "leaving", "--yes"])?;

    admin.refused(&["key", "enable", "--all"], 2, "INVALID_ARGUMENT")?;
    let mut terminal = Terminal::start(&admin, &["key", "enable", "--all"])?;
    terminal.press("no\n")?;
    let (_, screen) = terminal.end()?;
    contains_all(
        "the question",
        &screen,
        &["103 disabled keys will be enabled", "was not confirmed"],
    )?;

    let enable = ["key", "enable", "--all", "--yes", "-o", "json"];
    let out = admin.clone().var("CONCLAVE_INSTANCE", "default").run(&enable)?;
    let report = out.json()?;
    let found = [aliases(&report["enabled"]), aliases(&report["waiting"])];
    ensure(out.code == 4 && found == [json!(["plain"]), json!(["guarded"])], || out.describe())?;

    disabled_key(&cooling, "early")?;
    let out = admin.run(&enable)?;
    let report = out.json()?;
    let is_reported = report["enabled"].as_array().map(Vec::len) == Some(MANY)
        && aliases(&report["failed"]) == json!(["early"])
        && report["failed"][0]["error"]["reason"] == "TOO_EARLY";
    ensure(out.code == 1 && is_reported, || out.describe())?;
    let again = shop.ok(&["key", "enable", "--all", "--yes"])?;
    ensure(again.text() == "no disabled keys\n", || again.describe())?;
    let leaving = admin.json(&["key", "show", "leaving"])?;
    ensure(leaving["key"]["state"] == "PendingDeletion", || leaving.to_string())
}
