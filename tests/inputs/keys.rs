//! Tests of unknown, disabled and duplicate keys, reused request ids, a sealed cluster and oversized input.

use std::time::Duration;

use conclave_harness::history::Outcome;
use conclave_harness::sdk::ClusterConnector;
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Result, ensure};

use super::invalid_input_table::{InvalidInputCase, all_refused, refused, write, wrong};

const REQUEST: &str = "0a2ed3c8-6a35-4b5e-8f43-b1f8be3c1a77";
const UNKNOWN: &str = "7d1f4b8e-1111-4222-8333-944445555666";

pub(super) fn wrong_uses_of_keys_are_refused_and_change_nothing(cluster: &Cluster) -> Result<()> {
    let cli = cluster.cli();
    write(cluster, "plain", b"some data")?;
    for alias in ["usable", "off"] {
        cli.ok(&["key", "create", alias])?;
    }
    cli.ok(&["encrypt", "off", "plain", "--out", "off.enc"])?;
    cli.ok(&["key", "disable", "off", "--yes"])?;
    write(cluster, "over", &vec![7; 64 * 1024 + 1])?;

    all_refused(
        cluster,
        &cli,
        &[
            wrong(
                "unknown alias",
                &["encrypt", "nobody", "plain", "--out", "x"],
                "NOT_FOUND",
                "nobody",
            ),
            wrong("unknown id", &["encrypt", UNKNOWN, "plain", "--out", "x"], "NOT_FOUND", ""),
            wrong("unknown key shown", &["key", "show", "nobody"], "NOT_FOUND", ""),
            wrong("unknown key rotated", &["key", "rotate", "nobody"], "NOT_FOUND", ""),
            wrong("unknown key disabled", &["key", "disable", "nobody", "--yes"], "NOT_FOUND", ""),
            wrong(
                "disabled key encrypts",
                &["encrypt", "off", "plain", "--out", "x"],
                "KEY_STATE",
                "Disabled",
            ),
            wrong(
                "disabled key decrypts",
                &["decrypt", "off.enc", "--out", "x"],
                "KEY_STATE",
                "Disabled",
            ),
            wrong(
                "disabled key makes a data key",
                &["data-key", "off", "--wrapped-out", "x"],
                "KEY_STATE",
                "",
            ),
            wrong("alias taken", &["key", "create", "usable"], "ALREADY_EXISTS", "usable"),
            wrong(
                "too long for a text",
                &["encrypt", "usable", "over", "--format", "text", "--out", "x"],
                "TOO_LARGE",
                "",
            ),
            wrong(
                "too much associated data",
                &["encrypt", "usable", "plain", "--aad-file", "over", "--out", "x"],
                "TOO_LARGE",
                "",
            ),
        ],
    )?;
    let row = wrong("state and what it allows", &["encrypt", "off", "plain"], "KEY_STATE", "");
    let error = refused(cluster, &cli, &row)?;
    let facts = &error["metadata"];
    ensure(facts["state"] == "Disabled" && facts["allowed"].is_string(), || error.to_string())?;
    too_large_on_the_wire(cluster)?;
    request_id_reused(cluster)?;
    without_yes(cluster)?;
    sealed(cluster)
}

/// Bypasses the CLI to check that the node itself rejects oversized requests.
fn too_large_on_the_wire(cluster: &Cluster) -> Result<()> {
    let access = ClusterConnector::new(cluster, &cluster.ids());
    block_on(async {
        for session in access.sessions(Duration::from_secs(20))? {
            for size in [64 * 1024 + 1, 1024 * 1024, 3 * 1024 * 1024] {
                let (outcome, _) = session.encrypt("usable", &vec![7; size]).await;
                ensure(outcome == Outcome::Refused("TOO_LARGE".into()), || {
                    format!("{size} bytes to node {}: {outcome:?}", session.node)
                })?;
            }
            let (most, _) = session.encrypt("usable", &vec![7; 64 * 1024]).await;
            ensure(most == Outcome::Used, || format!("64 KiB are allowed: {most:?}"))?;
        }
        Ok(())
    })
}

fn request_id_reused(cluster: &Cluster) -> Result<()> {
    let cli = cluster.cli();
    let first = ["--request-id", REQUEST, "key", "create", "once"];
    let made = cli.json(&first)?;
    ensure(made["replayed"] == false, || made.to_string())?;
    let other = ["--request-id", REQUEST, "key", "create", "twice"];
    let verb = ["--request-id", REQUEST, "key", "rotate", "once"];
    all_refused(
        cluster,
        &cli,
        &[
            wrong("same id, another alias", &other, "REQUEST_ID_REUSED", ""),
            wrong("same id, another command", &verb, "REQUEST_ID_REUSED", ""),
        ],
    )?;
    let zeros = "00000000-0000-0000-0000-000000000000";
    let nobody = ["--request-id", zeros, "key", "create", "zeros"];
    let refused = cluster.cli().run(&nobody)?;
    ensure(refused.code == 2, || refused.describe())?;
    // Use the `ID@INDEX` form that an error message prints for retries.
    let repeat = format!("{REQUEST}@{}", made["log_index"]);
    let first = ["--request-id", &repeat, "key", "create", "once"];
    for id in cluster.ids() {
        let again = cluster.cli_at(id).json(&first)?;
        ensure(again["replayed"] == true && again["log_index"] == made["log_index"], || {
            format!("a repeat is the first answer: {made}, then {again}")
        })?;
    }
    Ok(())
}

/// Checks that destructive commands require confirmation, which scripts must give with `--yes`.
fn without_yes(cluster: &Cluster) -> Result<()> {
    for args in [&["key", "disable", "usable"][..], &["operator", "seal"]] {
        let out = cluster.cli().run(args)?;
        ensure(out.code == 2 && out.stderr.contains("--yes"), || out.describe())?;
    }
    let key = cluster.cli().json(&["key", "show", "usable"])?;
    ensure(key["key"]["state"] == "Enabled", || key.to_string())
}

fn sealed(cluster: &Cluster) -> Result<()> {
    cluster.cli().ok(&["operator", "seal", "--yes"])?;
    for id in cluster.ids() {
        let row =
            |what, args| InvalidInputCase { what, args, code: 3, reason: "SEALED", says: "unseal" };
        all_refused(
            cluster,
            &cluster.cli_at(id),
            &[
                row("sealed node encrypts", &["encrypt", "usable", "plain", "--out", "x"]),
                row("sealed node decrypts", &["decrypt", "off.enc", "--out", "x"]),
                row("sealed node makes a key", &["key", "create", "later"]),
                row("sealed node rotates", &["key", "rotate", "usable"]),
            ],
        )?;
    }
    Ok(())
}
