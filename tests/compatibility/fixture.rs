//! A stopped cluster of an earlier release: finding it, unpacking it, and preparing it to run.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{env, fs};

use conclave_harness::cluster::directory;
use conclave_harness::cluster::network::{API_PORT, Network};
use conclave_harness::{BinaryUnderTest, Cluster, Failure, Result, require, wait_until};
use serde::Deserialize;

use super::probe::RecordedCliProbe;
use super::request::RecordedRequest;
use super::{archive, clock};

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/releases");
/// How long a test waits while other tests use the addresses of its fixture.
const LOCK_WITHIN: Duration = Duration::from_secs(900);

/// How the nodes of a fixture were stopped.
#[derive(Clone, Copy)]
pub enum FixtureShutdown {
    /// Stopped with SIGTERM. The fixture's shares are unencrypted.
    Clean,
    /// `kill -9`: the last changes are only in the logs. The shares are encrypted with age.
    Killed,
}

/// The manifest of a fixture, `clean.json` or `killed.json`.
#[derive(Deserialize)]
pub struct ReleaseFixture {
    /// The release and the kind of stop, such as `05cb57e/clean`.
    #[serde(skip)]
    pub name: String,
    /// The format of the data directories.
    pub data_format: u32,
    /// The cluster's feature level. It is 0 in the fixtures before d65ea7e5.
    #[serde(default)]
    pub feature_level: u32,
    /// Whether the nodes unseal themselves, with the stand-in for a TPM in the folder `bin`.
    #[serde(default)]
    pub auto_unseal: bool,
    /// The id of the node that was the last leader.
    pub leader: u32,
    /// Commands that need no running cluster.
    pub file_probes: Vec<RecordedCliProbe>,
    /// Commands to run in order against the restarted cluster. The last ones modify its state.
    pub cluster_probes: Vec<RecordedCliProbe>,
    /// Requests to send after those commands.
    #[serde(default)]
    pub cluster_requests: Vec<RecordedRequest>,
    /// The folder with the shares of the file `backup`, if the release had backups.
    pub backup_shares: Option<String>,
    /// Commands for a cluster that was restored from that backup.
    #[serde(default)]
    pub backup_probes: Vec<RecordedCliProbe>,
    /// Requests to send after those commands.
    #[serde(default)]
    pub backup_requests: Vec<RecordedRequest>,
    cluster: String,
    network: [u8; 2],
    /// The folder in which the fixture was made.
    origin: String,
    /// When the nodes were stopped, in Unix seconds.
    clock_s: i64,
}

/// An unpacked fixture whose nodes can be started.
pub struct UnpackedFixture {
    /// The stopped cluster, with plain shares in `shares/`.
    pub cluster: Cluster,
    /// The time of the nodes' clocks at the instant `unpacked_at`, in Unix seconds.
    clock_s: i64,
    unpacked_at: Instant,
    // Locks the fixture's addresses. Declared last, so that it is dropped after the nodes.
    _addresses: TcpListener,
}

impl ReleaseFixture {
    /// The fixtures of all releases.
    pub fn all(stop: FixtureShutdown) -> Result<Vec<ReleaseFixture>> {
        let mut fixtures = Vec::new();
        for entry in fs::read_dir(RELEASES)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                fixtures.push(ReleaseFixture::of(&entry.file_name().to_string_lossy(), stop)?);
            }
        }
        require(!fixtures.is_empty(), || format!("{RELEASES} has no release"))?;
        fixtures.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(fixtures)
    }

    /// The fixture of one release.
    pub fn of(release: &str, stop: FixtureShutdown) -> Result<ReleaseFixture> {
        Self::named(match stop {
            FixtureShutdown::Clean => format!("{release}/clean"),
            FixtureShutdown::Killed => format!("{release}/killed"),
        })
    }

    /// The fixture with a name such as `05cb57e/clean`.
    pub fn named(name: String) -> Result<ReleaseFixture> {
        let path = format!("{RELEASES}/{name}.json");
        let unreadable = |error: String| Failure::harness(format!("{path}: {error}"));
        let text = fs::read(&path).map_err(|error| unreadable(error.to_string()))?;
        let fixture = serde_json::from_slice(&text).map_err(|error| unreadable(error.to_string()));
        Ok(ReleaseFixture { name, ..fixture? })
    }

    /// The same fixture, as if its nodes had stayed stopped for this many days.
    pub fn days_later(self, days: i64) -> ReleaseFixture {
        ReleaseFixture { clock_s: self.clock_s + days * 86_400, ..self }
    }

    /// The program under test, with its wall clock at the moment when the nodes were stopped.
    pub fn binary(&self) -> Result<BinaryUnderTest> {
        clock::binary_at(self.clock_s)
    }

    /// Unpacks all files into `to`. The data directories are `node-N/data`.
    pub fn unpack(&self, to: &Path) -> Result<()> {
        Ok(archive::unpack(&PathBuf::from(format!("{RELEASES}/{}.tar.gz", self.name)), to)?)
    }

    /// Unpacks the fixture as a cluster with its own configuration, certificates and addresses.
    ///
    /// The membership in a data directory names addresses, so this waits until no other test, in
    /// any process, uses the same fixture.
    pub fn cluster(&self) -> Result<UnpackedFixture> {
        let network = Network::Loopback { prefix: self.network };
        let lock = (network.ip(0), API_PORT);
        let addresses = wait_until(LOCK_WITHIN, "the addresses of the fixture", || {
            TcpListener::bind(lock).map_err(|error| format!("{lock:?}: {error}"))
        })?;
        let dir = directory()?;
        let root = dir.path().to_owned();
        self.unpack(&root)?;
        decrypt_shares(&root.join("shares"))?;
        let config_file = |id: u32| root.join(format!("node-{id}/conclave.toml"));
        let configs: Vec<_> = (1..=3).map(|id| fs::read_to_string(config_file(id))).collect();
        let path = format!("{}/bin:{}", root.display(), env::var("PATH").unwrap_or_default());
        let (binary, unpacked_at) = (self.binary()?.with_env("PATH", path), Instant::now());
        let cluster = Cluster::adopt(&binary, &self.cluster, network, dir)?;
        for (id, config) in (1..).zip(configs) {
            fs::write(config_file(id), config?.replace(&self.origin, &root.to_string_lossy()))?;
        }
        Ok(UnpackedFixture { cluster, clock_s: self.clock_s, unpacked_at, _addresses: addresses })
    }
}

impl UnpackedFixture {
    /// The current time of the nodes' shifted clocks, in Unix seconds.
    pub fn now_s(&self) -> i64 {
        self.clock_s + self.unpacked_at.elapsed().as_secs().cast_signed()
    }
}

/// Decrypts each `share-N.age` in a folder to `share-N.txt`, as the custodians would.
pub fn decrypt_shares(folder: &Path) -> Result<()> {
    for index in 1..=5 {
        let encrypted = folder.join(format!("share-{index}.age"));
        if encrypted.exists() {
            let identity = fs::read_to_string(folder.join(format!("custodian-{index}.key")))?;
            let identity = identity.lines().find(|line| !line.starts_with('#')).unwrap();
            let identity: age::x25519::Identity = identity.parse().unwrap();
            let share = age::decrypt(&identity, &fs::read(&encrypted)?).unwrap();
            fs::write(encrypted.with_extension("txt"), share)?;
        }
    }
    Ok(())
}
