//! Tests that a node recovers, with at most one command, from a bit flip in any of its files.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use conclave_harness::sdk::ClusterConnector;
use conclave_harness::{CliRunner, Cluster, Failure, Result, Scale, ensure, scale};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;

use super::members;
use super::restarts::EncryptDecryptLoad;
use crate::common::binary;

/// The promised time limit for a node to recover, measured from its start.
const BACK_WITHIN: Duration = Duration::from_secs(60);

#[test]
fn a_node_with_a_flipped_byte_comes_back() -> Result<()> {
    let tries = Scale::from_env().map_err(Failure::harness)?.pick(3, 64);
    let seed = scale::seed_from_env().map_err(Failure::harness)?;
    println!("{}={seed}", scale::SEED_VARIABLE);
    let mut dice = scale::generator(seed, 1);
    let mut cluster = Cluster::builder(&binary()?).readmits().start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    let token = cluster.create_operator()?;
    let access = ClusterConnector::new(&cluster, &cluster.ids());
    EncryptDecryptLoad::during(&access, 1, |load| {
        for number in 0..tries {
            let id = dice.random_range(1..=3);
            cluster.node(id).kill9()?;
            let flipped = flip(&cluster.node(id).config().data_dir.clone(), &mut dice, number)?;
            println!("{number}: node {id}, {flipped}");
            comes_back(&mut cluster, id, &token, &flipped)?;
            load.goes_on(&cluster)?;
        }
        Ok(())
    })?;
    cluster.digests_agree(&cluster.ids()).map(|_| ())
}

/// The node's data directory is rolled back to an old copy, as an administrator might do.
#[test]
fn a_node_on_an_old_copy_waits_and_begins_anew_by_one_command() -> Result<()> {
    let mut cluster = Cluster::builder(&binary()?).readmits().start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    let token = cluster.create_operator()?;
    let data = cluster.node(3).config().data_dir.clone();
    let copy = data.with_extension("copy");
    cluster.node(3).kill9()?;
    copy_directory(&data, &copy)?;
    cluster.node(3).start()?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    cluster.node(3).kill9()?;
    fs::remove_dir_all(&data)?;
    fs::rename(&copy, &data)?;
    cluster.node(3).spawn()?;

    let others = cluster.cli_for(&[1, 2]).token(&token);
    let mut command = Vec::new();
    cluster.wait(BACK_WITHIN, "an alarm says what to do", || {
        let status = others.json(&["status"]).map_err(|error| error.to_string())?;
        let alarms = status["cluster"]["alarms"].as_array().cloned().unwrap_or_default();
        let is_it = |alarm: &&Value| alarm["kind"] == "old_data" && alarm["node"] == 3;
        let alarm = alarms.iter().find(is_it).ok_or_else(|| status.to_string())?;
        let next = alarm["next"].as_str().unwrap_or_default();
        let given = next.split("conclave ").nth(1).and_then(|text| text.split(';').next());
        command = given.unwrap_or_default().split(' ').map(str::to_owned).collect();
        Ok(())
    })?;
    ensure(data.join("log").exists(), || "its data was put aside".to_owned())?;
    let command: Vec<&str> = command.iter().map(String::as_str).collect();
    others.ok(&command)?;
    cluster.wait(BACK_WITHIN, "node 3 is back", || is_healthy(&others, 3))?;
    cluster.digests_agree(&cluster.ids()).map(|_| ())
}

fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    let mut files = Vec::new();
    collect(from, &mut files)?;
    for file in files {
        let copy =
            to.join(file.strip_prefix(from).map_err(|error| Failure::harness(error.to_string()))?);
        if let Some(parent) = copy.parent() {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
        }
        // `fs::copy` preserves the file's permissions.
        fs::copy(&file, &copy)?;
    }
    Ok(())
}

/// Flips one bit in a data file. The first attempts target the most important files.
fn flip(data: &Path, dice: &mut StdRng, number: usize) -> Result<String> {
    let mut files = Vec::new();
    collect(data, &mut files)?;
    files.sort();
    let preferred = ["log/", "state.redb", "node.json"].get(number);
    let of_kind = |path: &PathBuf| {
        preferred.is_none_or(|name| path.to_string_lossy().contains(&format!("/data/{name}")))
    };
    files.retain(of_kind);
    ensure(!files.is_empty(), || format!("there is no {preferred:?}"))?;
    let path = &files[dice.random_range(0..files.len())];
    let mut bytes = fs::read(path)?;
    // Skip the zero padding after the end of a log, where a flip would damage nothing.
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(1, |last| last + 1);
    let at = dice.random_range(0..used.min(bytes.len()).max(1));
    bytes[at] ^= 1 << dice.random_range(0..8);
    fs::write(path, bytes)?;
    Ok(format!("{} at byte {at} of {used}", path.display()))
}

fn collect(directory: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        match path.is_dir() {
            true => collect(&path, files)?,
            // Skip empty files, such as the lock file, which stays empty.
            false if fs::metadata(&path)?.len() > 0 => files.push(path),
            false => {}
        }
    }
    Ok(())
}

fn comes_back(cluster: &mut Cluster, id: u32, token: &Path, flipped: &str) -> Result<()> {
    let log_file = cluster.node(id).log_file();
    let before = fs::read_to_string(&log_file)?.len();
    cluster.node(id).spawn()?;
    let says = format!("conclave operator members add {id}");
    let others = cluster.cli_for(&cluster.others(&[id])).token(token);
    let mut has_added = false;
    cluster.wait(BACK_WITHIN, &format!("node {id} is back after {flipped}"), || {
        let text = |error: Failure| error.to_string();
        let log = fs::read_to_string(&log_file).map_err(|error| error.to_string())?;
        if !has_added && log[before..].contains(&says) {
            let added = members::add(&others, id).map_err(text)?;
            has_added = added.code == 0;
            println!("    one command: {}", added.describe());
        }
        is_healthy(&others, id)
    })
}

/// Checks that there are three voters and that node `id` is an unsealed follower.
fn is_healthy(asked: &CliRunner, id: u32) -> std::result::Result<(), String> {
    let status = asked.json(&["status"]).map_err(|error| error.to_string())?;
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    let is_it = |node: &&Value| node["id"] == id && node["role"] == "voter";
    let follows = nodes.iter().filter(is_it).any(|node| {
        node["sealed"] == false && (node["state"] == "follower" || node["state"] == "leader")
    });
    if nodes.len() == 3 && follows { Ok(()) } else { Err(status.to_string()) }
}
