//! No share, root key, wrapping key, key material, data key, plaintext or token is in any file of a
//! node, in raw bytes, hex or base64.

use std::fs;
use std::path::PathBuf;

use conclave_formats::token::Token;
use conclave_harness::secret_scan::{SecretScanner, canary, files_below};
use conclave_harness::{Cluster, Result, ensure, require};
use data_encoding::{BASE64, HEXLOWER};

use crate::cluster::hierarchy;
use crate::common::binary;

/// Associated data for the test ciphertexts. It is not secret, but must not be stored or logged.
const ASSOCIATED: &str = "associated data that nobody writes down";
const PLAINTEXT: &[u8] = b"\x00\xffthe plaintext that nobody else may see \x9f\x80";

#[test]
fn no_secret_is_in_any_file_of_a_node() -> Result<()> {
    let mut cluster = Cluster::unsealed(&binary()?)?;
    let planted = canary();
    plant(&cluster, &planted)?;
    use_everything(&mut cluster)?;
    for id in cluster.ids() {
        cluster.node(id).terminate()?;
    }

    let needles = needles(&cluster)?;
    let files = files(&cluster)?;
    planted_is_found(&cluster, planted.as_bytes())?;
    canary_is_not_logged(&cluster, planted.as_bytes(), &files)?;
    SecretScanner::check_canary_is_found(&files, canary().as_bytes())?;
    let hits = needles.in_files(&files)?;
    ensure(hits.is_empty(), || format!("secrets in files: {hits:#?}"))
}

/// Stores a canary string through the Raft log into the state, to prove that the scan would find a leak.
fn plant(cluster: &Cluster, canary: &str) -> Result<()> {
    let description = format!("{canary} {}", BASE64.encode(canary.as_bytes()));
    let label = format!("hex={}", HEXLOWER.encode(canary.as_bytes()));
    let args = ["key", "create", "canary", "--description", &description, "--label", &label];
    cluster.cli().ok(&args).map(|_| ())
}

/// Exercises every operation that handles secrets: versions, key uses, data keys, tokens, seal, unseal, restart.
fn use_everything(cluster: &mut Cluster) -> Result<()> {
    let cli = cluster.cli();
    fs::write(cluster.dir().join("plain"), PLAINTEXT)?;
    for alias in ["one", "two"] {
        cli.ok(&["key", "create", alias])?;
        cli.ok(&["key", "rotate", alias])?;
        let out = format!("{alias}.enc");
        cli.ok(&["encrypt", alias, "plain", "--out", &out, "--aad", ASSOCIATED])?;
        cli.ok(&["decrypt", &out, "--out", &format!("{alias}.dec"), "--aad", ASSOCIATED])?;
    }
    cli.ok(&["data-key", "one", "--plain-out", "data.key", "--wrapped-out", "data.wrapped"])?;
    cli.ok(&["principal", "create", "app"])?;
    cli.ok(&["token", "create", "app", "--token-out", "app.token"])?;
    // Refused requests are logged, and the log must not reveal their contents.
    let tampered = cli.clone().stdin(b"conclave:v1:AAAA").run(&["decrypt"])?;
    ensure(tampered.code == 1, || tampered.describe())?;
    let app = cluster.cli().token(&cluster.dir().join("app.token"));
    ensure(app.run(&["key", "rotate", "one"])?.code == 1, || "no role, yet served".to_owned())?;

    cli.ok(&["operator", "seal", "--yes"])?;
    cluster.unseal_all()?;
    cli.ok(&["key", "rotate", "two"])?;
    cluster.node(2).kill9()?;
    cluster.node(2).start()?;
    cluster.unseal(2)?;
    cluster.cli_at(2).ok(&["decrypt", "one.enc", "--out", "again", "--aad", ASSOCIATED])?;
    cluster.digests_agree(&cluster.ids()).map(|_| ())
}

fn needles(cluster: &Cluster) -> Result<SecretScanner> {
    let mut needles = SecretScanner::default();
    let mut shares = Vec::new();
    for index in 1..=5 {
        shares.push(hierarchy::look_for_share(&mut needles, &cluster.share_file(index))?);
    }
    // Open a copy, because the scan must see the files exactly as the node left them.
    let copy = cluster.dir().join("opened");
    hierarchy::copy_dir(&cluster.dir().join("node-1/data"), &copy)?;
    let secrets = hierarchy::secrets(&copy, &shares)?;
    // Expect the root key, one wrapping key, and the versions of the keys `canary` (1), `one` (2) and `two` (3).
    require(secrets.len() == 8, || format!("{} secrets in the hierarchy", secrets.len()))?;
    for (name, secret) in &secrets {
        needles.add(name, secret)?;
    }
    for name in ["admin.token", "app.token"] {
        let text = fs::read_to_string(cluster.dir().join(name))?;
        needles.add(name, text.trim().as_bytes())?;
        needles.add(name, Token::parse(text.trim()).unwrap().secret())?;
    }
    needles.add("data key", &fs::read(cluster.dir().join("data.key"))?)?;
    needles.add("plaintext", PLAINTEXT)?;
    needles.add("associated data", ASSOCIATED.as_bytes())?;
    Ok(needles)
}

/// All files of all nodes: data, logs, output, configuration.
fn files(cluster: &Cluster) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for id in cluster.ids() {
        files.extend(files_below(&cluster.dir().join(format!("node-{id}")))?);
    }
    let named = |name: &str| files.iter().filter(|file| file.ends_with(name)).count();
    for name in ["0000000000000001", "state.redb", "log.jsonl", "node.key"] {
        require(named(name) == 3, || format!("{name} is not among the files: {files:?}"))?;
    }
    Ok(files)
}

/// Checks that the scan finds the canary, in each planted encoding, in every node's Raft log and state.
fn planted_is_found(cluster: &Cluster, canary: &[u8]) -> Result<()> {
    let mut needles = SecretScanner::default();
    needles.add("canary", canary)?;
    for id in cluster.ids() {
        for name in ["log/0000000000000001", "state.redb"] {
            let file = cluster.dir().join(format!("node-{id}/data/{name}"));
            let hits = needles.in_files(std::slice::from_ref(&file))?;
            for encoding in ["raw", "hex", "base64+0"] {
                let what = format!("canary ({encoding})");
                require(hits.iter().any(|hit| hit.what == what), || {
                    format!("the scan is blind for {encoding} in {}", file.display())
                })?;
            }
        }
    }
    Ok(())
}

/// Checks that descriptions and labels, although in the state, appear in no audit record or log line.
fn canary_is_not_logged(cluster: &Cluster, canary: &[u8], files: &[PathBuf]) -> Result<()> {
    let mut needles = SecretScanner::default();
    needles.add("canary", canary)?;
    let is_told = |file: &&PathBuf| {
        let is_record = file.parent().is_some_and(|folder| folder.ends_with("audit"));
        is_record || file.ends_with("log.jsonl")
    };
    let told: Vec<PathBuf> = files.iter().filter(is_told).cloned().collect();
    require(told.len() > 3 * cluster.ids().len(), || format!("no audit records: {told:?}"))?;
    let hits = needles.in_files(&told)?;
    ensure(hits.is_empty(), || format!("descriptions or labels in records: {hits:#?}"))
}
