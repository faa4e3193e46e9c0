//! Tests `conclave migrate data` on the directories that release 05cb57e wrote. The tests that open every fixture
//! compare the migrated data with that release's output.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use conclave_harness::cluster::directory;
use conclave_harness::{CliOutput, CliRunner, Cluster, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use super::fixture::{FixtureShutdown, ReleaseFixture};

const RELEASE: &str = "05cb57e";
const OLD: &str = "node-1/data";
const NEW: &str = "target/new";
const STAGING: &str = "target/.new.migrating";

/// An unpacked fixture with an empty folder `target`.
struct MigrationWorkspace {
    cli: CliRunner,
    dir: TempDir,
}

impl MigrationWorkspace {
    fn new(stop: FixtureShutdown) -> Result<MigrationWorkspace> {
        let (fixture, dir) = (ReleaseFixture::of(RELEASE, stop)?, directory()?);
        fixture.unpack(dir.path())?;
        fs::create_dir(dir.path().join("target"))?;
        Ok(MigrationWorkspace { cli: CliRunner::new(fixture.binary()?, dir.path()), dir })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn old_file(&self, name: &str) -> PathBuf {
        self.path(OLD).join(name)
    }

    /// Runs `migrate data`, and checks that the old directory is unchanged.
    fn migrate(&self, args: &[&str]) -> Result<CliOutput> {
        let before = contents(&self.path(OLD))?;
        let args = [&["migrate", "data", "--from", OLD, "-o", "json"], args].concat();
        let output = self.cli.run(&args)?;
        ensure(contents(&self.path(OLD))? == before, || "the old directory has changed".into())?;
        Ok(output)
    }

    /// Checks that the migration fails with this cause and a suggested fix, and writes nothing.
    fn is_refused(&self, cause: &str) -> Result<Value> {
        let before = contents(&self.path("target"))?;
        let output = self.migrate(&["--data-dir", NEW])?;
        output.refused(1, "LOCAL_FILE")?;
        let error = output.error()?;
        let says = |field: &str| error[field].as_str().unwrap_or_default().to_owned();
        let is_helpful = says("message").contains(cause) && !says("next").is_empty();
        ensure(is_helpful, || format!("expected {cause:?}: {error}"))?;
        ensure(contents(&self.path("target"))? == before, || {
            format!("{cause}: files were written")
        })?;
        Ok(error)
    }
}

/// Reads all files and folders under `folder` recursively. Folders map to empty contents.
fn contents(folder: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(contents(&path)?);
            found.insert(path, Vec::new());
        } else {
            found.insert(path.clone(), fs::read(path)?);
        }
    }
    Ok(found)
}

/// Flips one bit in every copy of `text`, wherever redb keeps one.
fn damage(bytes: &mut [u8], text: &str) {
    let places: Vec<usize> = memchr::memmem::find_iter(bytes, text).collect();
    assert!(!places.is_empty(), "{text} is not in the file");
    places.into_iter().for_each(|at| bytes[at] ^= 1);
}

#[test]
fn a_dry_run_shows_the_same_log_position_and_writes_nothing() -> Result<()> {
    let workspace = MigrationWorkspace::new(FixtureShutdown::Killed)?;
    let dry = workspace.migrate(&["--dry-run", "--data-dir", NEW])?.done()?.json()?;
    ensure(contents(&workspace.path("target"))?.is_empty(), || "files were written".into())?;
    let has_tail = dry["replayed_entries"].as_u64() > Some(0) && dry["data_dir"].is_null();
    ensure(has_tail && dry["node"] == 1 && dry["term"].as_u64() > Some(0), || dry.to_string())?;
    let real = workspace.migrate(&["--data-dir", NEW])?.done()?.json()?;
    let is_same = ["term", "log_index"].iter().all(|field| real[field] == dry[field]);
    ensure(is_same && real["keys"].as_u64() > Some(0), || format!("{dry} {real}"))
}

#[test]
fn a_damaged_or_incomplete_directory_is_refused() -> Result<()> {
    type FileCorruptionFn = fn(&mut Vec<u8>);
    let halve: FileCorruptionFn = |bytes| bytes.truncate(bytes.len() / 2);
    let empty: FileCorruptionFn = Vec::clear;
    let flip: FileCorruptionFn = |bytes| damage(bytes, "leaving");
    let workspace = MigrationWorkspace::new(FixtureShutdown::Clean)?;
    let segments = contents(&workspace.old_file("audit"))?;
    let segment = segments.iter().max_by_key(|(_, bytes)| bytes.len()).unwrap().0;
    let cases: [(&str, FileCorruptionFn, &str); 10] = [
        ("state.redb", flip, "state.redb is damaged"),
        ("state.redb", halve, "state.redb is damaged"),
        ("state.redb", empty, "state.redb is damaged: the file is empty"),
        ("raft.redb", flip, "raft.redb is damaged"),
        ("raft.redb", halve, "raft.redb is damaged"),
        ("raft.redb", |bytes| bytes[..4096].fill(0), "raft.redb is damaged"),
        ("node.json", halve, "node.json is damaged"),
        ("node.json", |bytes| damage(bytes, "1\n"), "has data format 0, not 1"),
        ("node.key", halve, "node.key is damaged"),
        (segment.to_str().unwrap(), |bytes| bytes[200] ^= 1, "audit is damaged"),
    ];
    for (name, change, cause) in cases {
        let path = workspace.old_file(name);
        let good = fs::read(&path)?;
        let mut bad = good.clone();
        change(&mut bad);
        fs::write(&path, bad)?;
        workspace.is_refused(cause)?;
        fs::write(&path, good)?;
    }
    for name in ["state.redb", "raft.redb", "node.json", "node.key"] {
        fs::rename(workspace.old_file(name), workspace.path("aside"))?;
        workspace.is_refused(&format!("{name} is missing"))?;
        fs::rename(workspace.path("aside"), workspace.old_file(name))?;
    }
    workspace.migrate(&["--data-dir", NEW])?.done().map(drop)
}

#[test]
fn the_folder_above_the_data_directory_is_refused() -> Result<()> {
    let workspace = MigrationWorkspace::new(FixtureShutdown::Clean)?;
    let before = contents(workspace.dir.path())?;
    let args = ["migrate", "data", "--from", "node-1", "--data-dir", NEW];
    let error = workspace.cli.refused(&args, 1, "LOCAL_FILE")?.to_string();
    let is_helpful = error.contains("node-1 is not the data directory of a node")
        && error.contains("node.data_dir");
    ensure(is_helpful, || error.clone())?;
    ensure(contents(workspace.dir.path())? == before, || "files were written".into())
}

#[test]
fn an_incomplete_last_write_is_discarded_only_on_request() -> Result<()> {
    let workspace = MigrationWorkspace::new(FixtureShutdown::Killed)?;
    let mut log = fs::read(workspace.old_file("raft.redb"))?;
    // redb's header: byte 9 selects one of two commit slots of 128 bytes, which start at byte 64.
    let newest_commit = 64 + 128 * usize::from(log[9] & 1);
    log[newest_commit + 20] ^= 1;
    fs::write(workspace.old_file("raft.redb"), log)?;
    let error = workspace.is_refused("raft.redb: the last write is incomplete")?;
    let flag = "--discard-incomplete-write";
    ensure(error["next"].to_string().contains(flag), || error.to_string())?;
    let done = workspace.migrate(&["--data-dir", NEW, flag])?.done()?.json()?;
    ensure(done["discarded_incomplete_write"] == true, || done.to_string())
}

#[test]
fn a_directory_in_use_is_refused() -> Result<()> {
    let workspace = MigrationWorkspace::new(FixtureShutdown::Clean)?;
    // Take the lock that a running node would hold.
    let lock = File::create(workspace.old_file("LOCK"))?;
    lock.lock()?;
    workspace.is_refused("is in use by a running node").map(drop)
}

#[test]
fn nothing_is_replaced_and_an_interrupted_run_can_be_repeated() -> Result<()> {
    let workspace = MigrationWorkspace::new(FixtureShutdown::Clean)?;
    let inside = format!("{OLD}/new");
    workspace.migrate(&["--data-dir", &inside])?.refused(1, "LOCAL_FILE")?;
    fs::create_dir(workspace.path(NEW))?;
    fs::write(workspace.path(NEW).join("file"), "precious")?;
    workspace.is_refused("is not empty")?;
    fs::remove_file(workspace.path(NEW).join("file"))?;

    fs::DirBuilder::new().mode(0o700).create(workspace.path(STAGING))?;
    let private = |name: &str| {
        File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(workspace.path(STAGING).join(name))
    };
    private("state.redb")?;
    let lock = private("LOCK")?;
    lock.lock()?;
    workspace.is_refused("another migration")?;
    lock.unlock()?;
    workspace.migrate(&["--data-dir", NEW])?.done()?;
    let is_moved = workspace.path(NEW).join("node.json").exists();
    ensure(is_moved && !workspace.path(STAGING).exists(), || "the staging folder is left".into())
}

#[test]
fn a_node_on_format_1_names_the_command_and_changes_nothing() -> Result<()> {
    let mut unpacked = ReleaseFixture::of(RELEASE, FixtureShutdown::Clean)?.cluster()?;
    let cluster = &mut unpacked.cluster;
    let (data, config) = (cluster.dir().join(OLD), cluster.node(1).config_file());
    // If a node mistook the missing `node.json` for corruption, it would discard the other files.
    fs::remove_file(data.join("node.json"))?;
    let before = contents(&data)?;
    let server = ["server", "--config", config.to_str().unwrap()];
    for args in [&server[..], &["operator", "recover-quorum", "--yes", "--data-dir", OLD]] {
        let output = cluster.cli_bare(&[1]).run(args)?;
        let names_it = output.describe().contains("conclave migrate data --from");
        ensure(output.code == 1 && names_it, || output.describe())?;
    }
    ensure(contents(&data)? == before, || "the old directory has changed".into())
}

#[test]
fn dev_refuses_a_folder_of_format_1_and_changes_nothing() -> Result<()> {
    let workspace = MigrationWorkspace::new(FixtureShutdown::Clean)?;
    let folder = workspace.path("dev");
    fs::DirBuilder::new().mode(0o700).recursive(true).create(folder.join("node-1"))?;
    // `dev` recognises its own folders by the lock file, into which it writes its process id.
    let lock = folder.join("LOCK");
    File::options().write(true).create_new(true).mode(0o600).open(&lock)?;
    fs::rename(workspace.path(OLD), folder.join(OLD))?;
    let files = || -> Result<_> {
        let mut files = contents(&folder)?;
        files.remove(&lock);
        Ok(files)
    };
    let before = files()?;
    let output = workspace.cli.run(&["dev", "--dir", "dev", "--base-port", "0", "--exit"])?;
    let parts = ["written in format 1", "another --dir", "conclave migrate data --from"];
    let is_helpful = parts.iter().all(|part| output.stderr.contains(part));
    ensure(output.code == 1 && is_helpful, || output.describe())?;
    ensure(files()? == before, || "the folder has changed".into())
}

/// Follows the steps of `docs/operations/upgrade.md`, then checks that the cluster is fully usable.
#[test]
fn the_other_nodes_join_and_the_cluster_is_fully_usable() -> Result<()> {
    let mut unpacked = ReleaseFixture::of(RELEASE, FixtureShutdown::Killed)?.cluster()?;
    let cluster = &mut unpacked.cluster;
    let root = cluster.dir().to_owned();
    let data = |id: u32| format!("node-{id}/data");
    let old = |id: u32| format!("node-{id}/format-1");
    let mut positions = Vec::new();
    for id in cluster.ids() {
        fs::rename(root.join(data(id)), root.join(old(id)))?;
        let found = cluster.cli().json(&["migrate", "data", "--dry-run", "--from", &old(id)])?;
        positions.push((found["term"].as_u64(), found["log_index"].as_u64(), id));
    }
    let first = positions.into_iter().max().unwrap().2;
    cluster.cli().ok(&["migrate", "data", "--from", &old(first), "--data-dir", &data(first)])?;
    cluster.node(first).start()?;
    cluster.wait_leader(&[first])?;
    cluster.unseal(first)?;

    let olga = cluster.cli_at(first).token(&root.join("tokens/olga"));
    let others = cluster.others(&[first]);
    for id in others.clone() {
        fs::DirBuilder::new().mode(0o700).create(root.join(data(id)))?;
        fs::rename(root.join(old(id)).join("audit"), root.join(data(id)).join("audit"))?;
        join(cluster, &olga, id, first)?;
    }
    cluster.unseal_all()?;
    cluster.digests_agree(&[1, 2, 3])?;
    let marked = cluster.cli().json(&["audit", "list", "--action", "MigrateData"])?;
    ensure(marked["records"].as_array().map(Vec::len) == Some(1), || marked.to_string())?;

    // A backup needs the command key, which the first unseal after the migration has created.
    olga.ok(&["operator", "snapshot", "save", "--out", "backup"])?;
    cluster.cli().ok(&["key", "disable", "rotating", "--yes"])?;
    cluster.rekey("shares", "new-shares")?;
    cluster.wait_renewed()?;
    cluster.node(first).kill9()?;
    cluster.wait_leader(&others)?;
    let cipher = cluster.cli_for(&others).stdin(b"data").ok(&["encrypt", "expiring"])?.stdout;
    for id in others {
        cluster.node(id).terminate()?;
    }
    for id in cluster.ids() {
        cluster.cli().ok(&["audit", "verify", &format!("{}/audit", data(id))])?;
    }

    fs::rename(root.join(data(first)), root.join("lost"))?;
    let restore = ["operator", "snapshot", "restore", "backup", "--ledger", "lost/ledger"];
    let restored = cluster.cli().json(&[&restore[..], &["--data-dir", &data(first)]].concat())?;
    ensure(restored["disabled"].as_u64() > Some(0), || restored.to_string())?;
    cluster.node(first).start()?;
    cluster.unseal(first)?;
    let admin = cluster.cli_at(first);
    admin.clone().stdin(b"data").refused(&["encrypt", "rotating"], 1, "KEY_STATE")?;
    let plain = admin.stdin(&cipher).ok(&["decrypt"])?;
    ensure(plain.stdout == b"data", || plain.describe())
}

fn join(cluster: &mut Cluster, operator: &CliRunner, id: u32, through: u32) -> Result<()> {
    let (token, number) = (cluster.dir().join(format!("join-{id}")), id.to_string());
    operator.ok(&[
        "operator",
        "members",
        "add",
        &number,
        "--token-out",
        token.to_str().unwrap(),
    ])?;
    cluster.prepare_again(id, through, &token)?;
    cluster.node(id).start()?;
    cluster.wait_member(operator, id, "learner")?;
    cluster.change_members(operator, &["promote", &number]).map(drop)
}
