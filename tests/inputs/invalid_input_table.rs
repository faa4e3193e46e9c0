//! Table-driven tests of invalid input: the row type, and the checks that apply to every row.

use conclave_harness::{CliRunner, Cluster, Failure, Result, ensure};
use serde_json::Value;

/// A test case: an invalid command and its expected error.
pub struct InvalidInputCase<'a> {
    /// A description of what is invalid.
    pub what: &'a str,
    /// The CLI arguments.
    pub args: &'a [&'a str],
    /// Expected exit code.
    pub code: i32,
    /// Expected `error.reason`.
    pub reason: &'a str,
    /// A word that the error's message or next step must contain; empty to skip this check.
    pub says: &'a str,
}

/// Creates a test case that expects exit code 1.
pub fn wrong<'a>(
    what: &'a str,
    args: &'a [&'a str],
    reason: &'a str,
    says: &'a str,
) -> InvalidInputCase<'a> {
    InvalidInputCase { what, args, code: 1, reason, says }
}

/// Runs every test case, and checks after each that the state is unchanged and no output file is left.
pub fn all_refused(
    cluster: &Cluster,
    cli: &CliRunner,
    rows: &[InvalidInputCase<'_>],
) -> Result<()> {
    let before = visible(cluster)?;
    for row in rows {
        refused(cluster, cli, row)
            .and_then(|_| unchanged(cluster, &before))
            .map_err(|failure| failure.context(row.what))?;
    }
    Ok(())
}

/// Runs one test case and returns the `error` object of its JSON output.
pub fn refused(cluster: &Cluster, cli: &CliRunner, row: &InvalidInputCase<'_>) -> Result<Value> {
    let error = cli.refused(row.args, row.code, row.reason)?;
    let text = format!("{} {}", error["message"], error["next"]).to_lowercase();
    ensure(text.contains(&row.says.to_lowercase()), || format!("{:?} not in {text}", row.says))?;
    if let Some(place) = row.args.iter().position(|arg| *arg == "--out") {
        let file = cluster.dir().join(row.args[place + 1]);
        ensure(!file.exists(), || format!("it left {}", file.display()))?;
    }
    Ok(error)
}

fn unchanged(cluster: &Cluster, before: &Value) -> Result<()> {
    let after = visible(cluster)?;
    ensure(*before == after, || format!("it changed something\nbefore {before}\nafter {after}"))
}

/// Collects everything that an administrator can see of the replicated state.
pub fn visible(cluster: &Cluster) -> Result<Value> {
    let cli = cluster.cli();
    let mut seen = serde_json::Map::new();
    for args in [
        &["key", "list", "--limit", "1000"][..],
        &["principal", "list"],
        &["token", "list"],
        &["role", "list"],
    ] {
        let mut value = cli.json(args)?;
        // Ignore the read's own log index, which advances with every tick.
        value.as_object_mut().map(|fields| fields.remove("log_index"));
        remove_last_uses(&mut value);
        seen.insert(args.join(" "), value);
    }
    let mut status = cli.json(&["status"])?;
    seen.insert("seal".into(), status["seal"].take());
    seen.insert("sealed".into(), status["cluster"]["sealed"].take());
    Ok(Value::Object(seen))
}

/// Removes `last_used_at` from keys and credentials. A refused call has used its credential, and earlier uses are only
/// counted a few seconds later.
fn remove_last_uses(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_last_uses),
        Value::Object(fields) => {
            fields.remove("last_used_at");
            fields.values_mut().for_each(remove_last_uses);
        }
        _ => {}
    }
}

/// Writes a file in the cluster's directory, and returns its relative path for use as a CLI argument.
pub fn write(cluster: &Cluster, name: &str, bytes: &[u8]) -> Result<String> {
    std::fs::write(cluster.dir().join(name), bytes)?;
    Ok(name.to_owned())
}

/// Reads a file in the cluster's directory.
pub fn read(cluster: &Cluster, name: &str) -> Result<Vec<u8>> {
    std::fs::read(cluster.dir().join(name))
        .map_err(|error| Failure::violation(format!("{name}: {error}")))
}
