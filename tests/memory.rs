//! What is in the memory of running nodes. Nodes forbid tracing, so this needs root:
//!
//!     CONCLAVE_BIN=$PWD/target/packaged/conclave cargo test --workspace --test memory
#![allow(
    deprecated,
    reason = "age prefers post-quantum recipients, but custodians have X25519 keys"
)]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr)]

#[path = "memory/age_file.rs"]
mod age_file;
#[path = "cluster/hierarchy.rs"]
mod hierarchy;

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use age::x25519::Identity;
use conclave_harness::sdk::ClusterConnector;
use conclave_harness::secret_scan::SecretScanner;
use conclave_harness::wait::sleep_for;
use conclave_harness::{BinaryUnderTest, CliRunner, Cluster, Result, ensure, require, wait_until};

/// Shares and root keys must be erased within five seconds. This wait leaves one second for reading the memory.
const GONE_AFTER: Duration = Duration::from_secs(4);
const PAGE: usize = 4_096;

#[test]
fn secrets_leave_the_memory_of_every_node() -> Result<()> {
    let mut cluster = Cluster::unsealed(&BinaryUnderTest::from_env()?)?;
    cluster.cli().ok(&["key", "create", "orders"])?;
    sleep_for(GONE_AFTER);
    let after_init = MemoryDump::of(&mut cluster)?;
    let old = SecretNeedles::of(&mut cluster, "shares")?;
    cluster.start_all()?;
    cluster.wait_leader(&cluster.ids())?;

    // Each custodian uses a different node, through a client that stays connected.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let clients =
        [1, 2, 3].map(|id| ClusterConnector::new(&cluster, &[id]).client(5 * GONE_AFTER).unwrap());
    let give = |cluster: &Cluster, index: u32| {
        let share = fs::read_to_string(cluster.share_file(index)).unwrap();
        runtime.block_on(clients[index as usize - 1].submit_share(share)).unwrap();
    };
    give(&cluster, 1);
    give(&cluster, 2);
    MemoryDump::of(&mut cluster)?.has(&old.brief, "share 2 of epoch 1 without x (raw)", 1)?;
    give(&cluster, 3);
    runtime.block_on(async { tokio::time::sleep(GONE_AFTER).await });
    let after_unseal = MemoryDump::of(&mut cluster)?;

    cluster.rekey("shares", "new")?;
    sleep_for(GONE_AFTER);
    let after_rekey = MemoryDump::of(&mut cluster)?;
    cluster.wait_renewed()?;
    for id in cluster.ids() {
        let (cli, key) = (cluster.cli_at(id), format!("key-{id}"));
        cli.ok(&["key", "create", &key])?;
        for key in [&key, "orders"] {
            let ciphertext = cli.clone().stdin(b"data").ok(&["encrypt", key])?.stdout;
            cli.clone().stdin(&ciphertext).ok(&["decrypt"])?;
        }
    }
    let serving = MemoryDump::of(&mut cluster)?;
    cluster.cli().ok(&["operator", "seal", "--yes"])?;
    let sealed = MemoryDump::of(&mut cluster)?;

    let new = SecretNeedles::of(&mut cluster, "new")?;
    serving.has(&new.keys, "wrapping key 2 (raw)", 3)?;
    serving.has(&new.keys, "material of orders 1, first half (raw)", 3)?;
    let mut found = Vec::new();
    for (when, image, gone) in [
        ("after init", &after_init, &[&old.brief][..]),
        ("after the unseal", &after_unseal, &[&old.brief]),
        ("after the rekey", &after_rekey, &[&old.brief, &new.brief]),
        ("after the seal", &sealed, &[&old.brief, &new.brief, &old.keys, &new.keys]),
    ] {
        found.extend(gone.iter().flat_map(|it| image.find(it)).map(|hit| format!("{when}: {hit}")));
    }
    ensure(found.is_empty(), || found.join("\n"))
}

#[test]
fn private_keys_leave_the_memory_of_every_node() -> Result<()> {
    let mut cluster = Cluster::unsealed(&BinaryUnderTest::from_env()?)?;
    let (mut needles, cli) = (SecretScanner::default(), cluster.cli().stdin(b"data"));
    let run = |cli: &CliRunner, line: &str| cli.ok(&line.split(' ').collect::<Vec<_>>());
    // For each algorithm: where 32 secret bytes start in an export, and a use.
    for (key, at, using) in [
        ("aes-256-gcm", 0, "encrypt KEY"),
        ("aes-256-siv", 32, "encrypt KEY"),
        ("hmac-sha256", 0, "mac KEY"),
        ("ed25519", 16, "sign KEY"),
        ("ecdsa-p256", 36, "sign KEY"),
        ("rsa-2048", 600, "sign KEY"),
        ("ml-dsa-65", 22, "sign KEY"),
        ("x25519", 16, "shared-secret KEY public.pem"),
        ("ml-kem-768", 100, "encapsulate KEY --wrapped-out NODE.kem"),
    ] {
        run(&cli, &format!("key create {key} --algorithm {key} --exportable"))?;
        run(&cli, &format!("key export {key} --out exported"))?;
        run(&cli, &format!("key import {key}-copy --algorithm {key} --key-file exported"))?;
        let mut secret = fs::read(cluster.dir().join("exported"))?[at..at + 32].to_vec();
        needles.add(key, &secret)?;
        // The library stores numbers with the least significant byte first.
        secret.reverse();
        needles.add(&format!("{key} reversed"), &secret)?;
        cli.run(&["key", "public-key", key, "--out", "public.pem"])?;
        for id in cluster.ids() {
            let line = using.replace("KEY", key).replace("NODE", &id.to_string());
            run(&cluster.cli_at(id).stdin(b"data"), &line)?;
        }
    }
    let serving = MemoryDump::of(&mut cluster)?;
    serving.has(&needles, "ed25519 (raw)", 3)?;
    serving.has(&needles, "rsa-2048 reversed (raw)", 3)?;
    cli.ok(&["operator", "seal", "--yes"])?;
    sleep_for(GONE_AFTER);
    let found = MemoryDump::of(&mut cluster)?.find(&needles);
    ensure(found.is_empty(), || found.join("\n"))
}

#[test]
fn shares_for_age_recipients_leave_the_memory_of_every_node() -> Result<()> {
    let mut cluster = Cluster::builder(&BinaryUnderTest::from_env()?).start()?;
    let custodians = [(); 5].map(|()| Identity::generate());
    let recipients = custodians.each_ref().map(|custodian| custodian.to_public().to_string());
    let args = cluster.init_args();
    let mut args: Vec<&str> = args.iter().map(String::as_str).collect();
    args.extend(recipients.iter().flat_map(|recipient| ["--recipient", recipient]));
    // Exit code 3 means that the nodes have not formed a cluster yet.
    let init = || match cluster.cli_operator(1).run(&args) {
        Ok(output) if output.code == 3 => Err(output.describe()),
        other => Ok(other),
    };
    wait_until(Duration::from_secs(30), "the init", init)??.done()?;
    sleep_for(GONE_AFTER);
    let image = MemoryDump::of(&mut cluster)?;

    // Scan for every intermediate key of the age files too, because each one decrypts the share in its file.
    let mut file_keys = SecretScanner::default();
    for (index, custodian) in (1..).zip(&custodians) {
        let file = fs::read_to_string(cluster.share_file(index).with_extension("age"))?;
        let (share, keys) = age_file::open(&file, custodian);
        fs::write(cluster.share_file(index), share)?;
        for (name, key) in keys {
            file_keys.add(&format!("{name} of share {index}"), &key)?;
        }
    }
    let secrets = SecretNeedles::of(&mut cluster, "shares")?;
    let mut public = SecretScanner::default();
    public.add("the folder", cluster.dir().to_string_lossy().as_bytes())?;
    image.has(&public, "the folder (raw)", 3)?;
    let gone = [&secrets.brief, &secrets.keys, &file_keys];
    let found: Vec<_> = gone.iter().flat_map(|needles| image.find(needles)).collect();
    ensure(found.is_empty(), || found.join("\n"))
}

#[derive(Default)]
struct SecretNeedles {
    /// Shares and the root key.
    brief: SecretScanner,
    /// Wrapping keys and key material.
    keys: SecretScanner,
}

impl SecretNeedles {
    /// Stops the nodes, and recovers their secrets from the state with the shares in `folder`.
    fn of(cluster: &mut Cluster, folder: &str) -> Result<SecretNeedles> {
        for id in cluster.ids() {
            cluster.node(id).terminate()?;
        }
        let (mut all, dir) = (SecretNeedles::default(), cluster.dir().join(folder));
        let files = (1..=5).map(|index| dir.join(format!("share-{index}.txt")));
        let shares: Result<Vec<_>> =
            files.map(|file| hierarchy::look_for_share(&mut all.brief, &file)).collect();
        hierarchy::copy_dir(&cluster.dir().join("node-1/data"), &dir.join("data"))?;
        for (name, secret) in hierarchy::secrets(&dir.join("data"), &shares?)? {
            if name == "root key" { &mut all.brief } else { &mut all.keys }.add(&name, &secret)?;
        }
        Ok(all)
    }
}

/// A dump of the nodes' writable memory at one moment, as pairs of location and contents.
struct MemoryDump(Vec<(String, Vec<u8>)>);

impl MemoryDump {
    fn of(cluster: &mut Cluster) -> Result<MemoryDump> {
        let mut regions = Vec::new();
        for id in cluster.ids() {
            let process = format!("/proc/{}", cluster.node(id).pid()?);
            let (memory, pages) =
                (File::open(format!("{process}/mem"))?, File::open(format!("{process}/pagemap"))?);
            for line in fs::read_to_string(format!("{process}/maps"))?
                .lines()
                .filter(|it| it.contains(" rw"))
            {
                let mut bounds =
                    line.split(['-', ' ']).map(|it| usize::from_str_radix(it, 16).unwrap() / PAGE);
                let (first, end) = (bounds.next().unwrap(), bounds.next().unwrap());
                let (mut entries, mut bytes) = (vec![0; (end - first) * 8], Vec::new());
                pages.read_exact_at(&mut entries, first as u64 * 8)?;
                // Read only present or swapped pages: the allocator has reserved a gigabyte that was never touched.
                for (number, _) in
                    (first..).zip(entries.chunks(8)).filter(|(_, it)| it[7] & 0xc0 != 0)
                {
                    let mut page = [0; PAGE];
                    // The read can fail if a thread has exited since the memory map was read.
                    if memory.read_exact_at(&mut page, (number * PAGE) as u64).is_ok()
                        && page != [0; PAGE]
                    {
                        bytes.extend_from_slice(&page);
                    }
                }
                regions.push((format!("node {id}, a region of {} pages", end - first), bytes));
            }
        }
        Ok(MemoryDump(regions))
    }

    fn find(&self, needles: &SecretScanner) -> Vec<String> {
        let hits =
            self.0.iter().flat_map(|(place, bytes)| needles.in_bytes(Path::new(place), bytes));
        hits.map(|hit| format!("{} in {} at {}", hit.what, hit.file.display(), hit.at)).collect()
    }

    /// Checks that the scan works, by requiring that it finds `what` in each of the first `nodes` nodes.
    fn has(&self, needles: &SecretScanner, what: &str, nodes: u32) -> Result<()> {
        let found = self.find(needles);
        let is_in = |id| found.iter().any(|hit| hit.starts_with(&format!("{what} in node {id}")));
        require((1..=nodes).all(is_in), || format!("the scan does not find {what}: {found:?}"))
    }
}
