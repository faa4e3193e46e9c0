//! Tests what is audited: state copies, all refusals, source addresses, aliases and approvers.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use conclave_harness::{CliRunner, Cluster, Result, ensure, wait_until};
use serde_json::{Value, json};

use crate::common::{single_node, tenant, waits};
use crate::https::post;

/// Returns the given fields of all audit records for `action`, oldest first.
fn records(cli: &CliRunner, action: &str, fields: &[&str]) -> Result<Value> {
    let found = cli.json(&["audit", "list", "--action", action])?;
    let records = found["records"].as_array().into_iter().flatten().rev();
    let select = |record: &Value| fields.iter().map(|field| record[*field].clone()).collect();
    Ok(Value::Array(records.map(select).collect()))
}

fn expect(cli: &CliRunner, action: &str, fields: &[&str], expected: &Value) -> Result<()> {
    let found = records(cli, action, fields)?;
    ensure(found == *expected, || format!("{action}: expected {expected}, found {found}"))
}

/// Exports all records into the folder `export`, and verifies them.
fn export_verifies(cluster: &Cluster) -> Result<()> {
    cluster.cli().ok(&["audit", "export", "--out", "export"])?;
    cluster.cli().ok(&["audit", "verify", "export"]).map(drop)
}

#[test]
fn saved_and_scheduled_backups_are_recorded() -> Result<()> {
    let cluster = single_node(&[])?;
    let (admin, olga) = (cluster.cli(), cluster.cli().token(&cluster.create_operator()?));
    let saved = olga.json(&["operator", "snapshot", "save", "--out", "saved"])?;
    let bytes = fs::metadata(cluster.dir().join("saved"))?.len();
    let expected = json!([["olga", "ok", "127.0.0.1", saved["backup"]["log_index"], bytes]]);
    expect(&admin, "ReadBackup", &["principal", "verdict", "source", "index", "bytes"], &expected)?;

    let folder = cluster.dir().join("backups").display().to_string();
    olga.ok(&[
        "operator", "snapshot", "schedule", "--every", "1h", "--keep", "2", "--to", &folder,
    ])?;
    wait_until(Duration::from_secs(60), "the record of a scheduled backup", || {
        expect(&admin, "WriteBackup", &["node", "verdict"], &json!([[1, "ok"]]))
            .map_err(|failure| failure.to_string())
    })?;
    export_verifies(&cluster)
}

#[test]
fn uses_changes_and_anonymous_refusals_have_a_source() -> Result<()> {
    let cluster = single_node(&[])?;
    let admin = cluster.cli();
    admin.ok(&["key", "create", "orders"])?;
    admin.clone().stdin(b"data").ok(&["encrypt", "orders"])?;
    admin.clone().anonymous().refused(&["key", "list"], 1, "UNAUTHENTICATED")?;
    for action in ["Encrypt", "CreateKey", "ListKeys", "InitializeSeal"] {
        expect(&admin, action, &["source"], &json!([["127.0.0.1"]]))?;
    }
    let shares = records(&admin, "RecordShare", &["source"])?;
    ensure(shares[0] == json!(["127.0.0.1"]), || shares.to_string())?;

    // The hash covers the source address, in both fields where an exported record holds it.
    export_verifies(&cluster)?;
    for name in ["changes.jsonl", "uses-node-1-thread-0.jsonl"] {
        let file = cluster.dir().join("export").join(name);
        let good = fs::read_to_string(&file)?;
        let (head, tail) = good.rsplit_once("127.0.0.1").unwrap();
        for forged in [good.replace("127.0.0.1", "127.0.0.9"), format!("{head}127.0.0.9{tail}")] {
            fs::write(&file, forged)?;
            let verified = admin.run(&["audit", "verify", "export"])?;
            ensure(verified.code == 1, || verified.describe())?;
        }
        fs::write(&file, good)?;
    }
    Ok(())
}

#[test]
fn only_a_trusted_proxy_can_name_the_client() -> Result<()> {
    let cluster = single_node(&[("CONCLAVE__API__TRUSTED_PROXIES", r#"["127.0.0.2/32"]"#)])?;
    let bearer = format!("Bearer {}", fs::read_to_string(cluster.token_file())?.trim());
    let headers = [
        ("content-type", "application/json"),
        ("x-forwarded-for", "203.0.113.9, 198.51.100.7"),
        ("authorization", &bearer),
    ];
    for (number, from) in
        [Ipv4Addr::new(127, 0, 0, 2), Ipv4Addr::new(127, 0, 0, 3)].into_iter().enumerate()
    {
        let send = |path, headers, body: Value| {
            post(&cluster, from, path, headers, body.to_string().into())
        };
        let request_id = format!("00000000-0000-4000-8000-00000000000{number}");
        send("/conclave.v1.Keys/CreateKey", &headers, json!({"requestId": request_id}))?;
        send("/conclave.v1.Crypto/Random", &headers, json!({}))?;
        send("/conclave.v1.Keys/ListKeys", &headers[..2], json!({}))?;
    }
    for action in ["CreateKey", "Random", "ListKeys"] {
        expect(&cluster.cli(), action, &["source"], &json!([["198.51.100.7"], ["127.0.0.3"]]))?;
    }
    Ok(())
}

#[test]
fn refusals_are_recorded_whoever_owns_the_object() -> Result<()> {
    let cluster = single_node(&[])?;
    let admin = cluster.cli();
    admin.ok(&["instance", "create", "shop"])?;
    let key = admin.json(&["key", "create", "orders"])?["key"]["id"].take();
    let eve = tenant(&cluster, "eve", "Manager", "shop")?;
    let outside = eve.clone().var("CONCLAVE_INSTANCE", "default");
    outside.refused(&["key", "disable", "orders", "--yes"], 1, "NOT_FOUND")?;
    outside.refused(&["key", "history", key.as_str().unwrap()], 1, "NOT_FOUND")?;
    outside.clone().stdin(b"data").refused(&["encrypt", "orders"], 1, "NOT_FOUND")?;
    let hidden = json!([["eve", "NOT_FOUND", key]]);
    for action in ["DisableKey", "GetHistory", "Encrypt"] {
        expect(&admin, action, &["principal", "reason", "key_id"], &hidden)?;
    }
    outside.refused(&["key-ring", "create", "mine"], 1, "NOT_FOUND")?;
    let listed = admin.ok(&["audit", "list", "--action", "CreateKeyRing"])?.text();
    ensure(listed.contains("instance=default"), || listed.clone())?;

    // One refusal comes before the command is proposed and one from the state machine; each has one record.
    eve.ok(&["key", "create", "till"])?;
    eve.run(&["key", "alias", "add", "till", "not an alias"])?;
    expect(&admin, "AddAlias", &["principal", "reason"], &json!([["eve", "INVALID_ARGUMENT"]]))?;
    eve.refused(&["key", "enable", "till"], 1, "KEY_STATE")?;
    expect(&admin, "EnableKey", &["principal", "node"], &json!([["eve", null]]))?;

    // An unauthenticated caller's records must not go into the journals that hold real key uses.
    let json = [("content-type", "application/json")];
    post(&cluster, Ipv4Addr::LOCALHOST, "/conclave.v1.Crypto/Decrypt", &json, b"{}".to_vec())?;
    expect(&admin, "Decrypt", &["reason", "thread"], &json!([["CIPHERTEXT_INVALID", 0]]))?;
    export_verifies(&cluster)
}

#[test]
fn aliases_and_approvers_are_shown() -> Result<()> {
    let cluster = single_node(&[("CONCLAVE__CONSOLE__ENABLED", "true")])?;
    let admin = cluster.cli();
    let mary = tenant(&cluster, "mary", "Manager", "default")?;
    let max = tenant(&cluster, "max", "Manager", "default")?;
    admin.ok(&["policy", "set", "instance:default", "--preset", "dual-delete"])?;
    admin.ok(&["key", "create", "letters"])?;
    let reason = r#"CHG-7" force=true"#;
    let request = waits(
        &mary.run(&["key", "delete", "letters", "--yes", "--reason", reason, "-o", "json"])?,
    )?;
    max.ok(&["approval", "approve", request["id"].as_str().unwrap()])?;

    let mut missing = Vec::new();
    for (args, words) in [
        (&["audit", "list", "--key", "letters"][..], ["default/letters", "approved by max"]),
        (
            &["audit", "tail", "--key", "letters"],
            [r#"justification="CHG-7\" force=true""#, "requested_by=mary"],
        ),
        (&["key", "history", "letters"], ["(letters)", "max"]),
    ] {
        let text = admin.ok(args)?.text();
        missing.extend(words.into_iter().filter(|word| !text.contains(word)));
    }
    ensure(missing.is_empty(), || format!("not shown: {missing:?}"))?;
    let expected = json!([["mary", [], ["letters"]], ["mary", ["max"], ["letters"]]]);
    expect(&admin, "DeleteKey", &["principal", "approved_by", "key_aliases"], &expected)
}
