//! `conclave dev`: a development cluster that starts its own nodes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;

use super::COMMAND_TIMEOUT;
use crate::binary::BinaryUnderTest;
use crate::cli::CliRunner;
use crate::failure::{Failure, Result, require};
use crate::process::Process;
use crate::wait::wait_until;

/// Time allowed for a debug build of `conclave dev` to create certificates, start and unseal three nodes, and be ready.
const READY_WITHIN: Duration = Duration::from_secs(120);
/// Time allowed for `conclave dev` and its nodes to exit after SIGTERM.
const STOPS_WITHIN: Duration = Duration::from_secs(30);

/// The contents of `dev.json`, with every field that `conclave dev` promises to write.
#[derive(Clone, Debug, Deserialize)]
pub struct DevClusterManifest {
    /// Id of the running cluster.
    pub cluster_id: String,
    /// The nodes.
    pub nodes: Vec<DevManifestNode>,
    /// Paths of the unseal share files.
    pub shares: Vec<PathBuf>,
    /// Number of shares required to unseal the cluster.
    pub threshold: u32,
    /// File of the administrator's token.
    pub token_file: PathBuf,
    /// Path of the CA certificate.
    pub ca_cert: PathBuf,
    /// Id of the key that `conclave dev` creates initially.
    pub key_id: String,
    /// Alias of the initial key.
    pub alias: String,
    /// Speed of the cluster's clock, as a multiple of real time.
    pub clock_rate: u32,
}

/// One node of `dev.json`.
#[derive(Clone, Debug, Deserialize)]
pub struct DevManifestNode {
    /// Node id.
    pub id: u32,
    /// Address of the API.
    pub api: String,
    /// Address for peer traffic.
    pub peer: String,
    /// Address of health and metrics.
    pub local: String,
    /// Process id.
    pub pid: u32,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Configuration file.
    pub config: PathBuf,
    /// Log file.
    pub log: PathBuf,
}

/// A running `conclave dev` process. Dropping this value stops the process and the nodes it started.
pub struct DevClusterProcess {
    binary: BinaryUnderTest,
    dir: PathBuf,
    process: Process,
}

impl DevClusterProcess {
    /// Runs `conclave dev --dir DIR` on free ports, without waiting.
    pub fn spawn(binary: &BinaryUnderTest, dir: &Path, more: &[&str]) -> Result<DevClusterProcess> {
        let mut command = binary.command(&[]);
        command.args(["dev", "--base-port", "0", "--dir"]).arg(dir).args(more);
        // Write the logs next to the directory, so that a second start finds only the files of the first.
        let (out, err) = (dir.with_extension("out"), dir.with_extension("err"));
        let process = Process::spawn("conclave dev", command, &out, &err)?;
        Ok(DevClusterProcess { binary: binary.clone(), dir: dir.to_owned(), process })
    }

    /// Runs `conclave dev --dir DIR` on free ports until it is ready.
    pub fn start(binary: &BinaryUnderTest, dir: &Path) -> Result<DevClusterProcess> {
        let mut dev = DevClusterProcess::spawn(binary, dir, &[])?;
        dev.wait_ready()?;
        Ok(dev)
    }

    /// Waits until `conclave dev` prints `ready`.
    pub fn wait_ready(&mut self) -> Result<()> {
        self.process.wait_line("ready", READY_WITHIN)?;
        Ok(())
    }

    /// The process of `conclave dev` itself.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// Reads and parses `dev.json`.
    pub fn file(&self) -> Result<DevClusterManifest> {
        let path = self.dir.join("dev.json");
        let text = fs::read_to_string(&path)
            .map_err(|error| Failure::violation(format!("{}: {error}", path.display())))?;
        serde_json::from_str(&text)
            .map_err(|error| Failure::violation(format!("dev.json lacks a field: {error}: {text}")))
    }

    /// Parses the variables in the `env` file that `conclave dev` writes.
    pub fn env(&self) -> Result<BTreeMap<String, String>> {
        let text = fs::read_to_string(self.dir.join("env"))
            .map_err(|error| Failure::violation(format!("no env file: {error}")))?;
        let mut env = BTreeMap::new();
        for word in text.split_whitespace() {
            if let Some((name, value)) = word.split_once('=') {
                env.insert(name.to_owned(), value.trim_matches(['"', '\'']).to_owned());
            }
        }
        Ok(env)
    }

    /// Returns a CLI runner configured like a shell that has sourced the `env` file.
    pub fn cli(&self, dir: &Path) -> Result<CliRunner> {
        let env = self.env()?;
        let value = |name: &str| {
            let found = env.get(name).cloned();
            found.ok_or_else(|| Failure::violation(format!("env lacks {name}: {env:?}")))
        };
        Ok(CliRunner::new(self.binary.clone(), dir)
            .addr(&value("CONCLAVE_ADDR")?)
            .ca(Path::new(&value("CONCLAVE_CA_CERT")?))
            .token(Path::new(&value("CONCLAVE_TOKEN_FILE")?))
            .timeout(COMMAND_TIMEOUT))
    }

    /// Sends SIGKILL to one of the nodes and waits for it to exit.
    pub fn kill_node(&self, id: u32) -> Result<()> {
        let file = self.file()?;
        let node = file.nodes.iter().find(|node| node.id == id);
        let node = node.ok_or_else(|| Failure::violation(format!("no node {id} in dev.json")))?;
        require(self.is_own(node), || format!("pid {} is not node {id} of this dev", node.pid))?;
        kill(node)?;
        wait_until(Duration::from_secs(10), &format!("the end of node {id}"), || {
            if is_gone(node) { Ok(()) } else { Err("still there".to_owned()) }
        })
    }

    /// Sends SIGTERM to `conclave dev` and returns its exit status.
    pub fn terminate(&mut self) -> Result<ExitStatus> {
        self.process.signal(Signal::TERM)?;
        self.process.wait_exit(STOPS_WITHIN)
    }

    /// Returns the ids of this development cluster's nodes that are still running.
    pub fn running_nodes(&self) -> Result<Vec<u32>> {
        let file = self.file()?;
        Ok(file.nodes.iter().filter(|node| self.is_own(node)).map(|node| node.id).collect())
    }

    /// Guards against pid reuse: returns whether the pid is alive and runs with a config file in this directory.
    fn is_own(&self, node: &DevManifestNode) -> bool {
        let line = fs::read(format!("/proc/{}/cmdline", node.pid)).unwrap_or_default();
        let config = node.config.to_string_lossy().into_owned();
        !is_gone(node)
            && node.config.starts_with(&self.dir)
            && String::from_utf8_lossy(&line).contains(&config)
    }
}

impl Drop for DevClusterProcess {
    fn drop(&mut self) {
        if matches!(self.process.try_exit(), Ok(None)) {
            let _ = self.terminate();
        }
        // Kill any nodes orphaned by a `conclave dev` that was itself killed.
        if let Ok(file) = self.file() {
            for node in file.nodes.iter().filter(|node| self.is_own(node)) {
                let _ = kill(node);
            }
        }
    }
}

fn kill(node: &DevManifestNode) -> Result<()> {
    let pid = Pid::from_raw(node.pid as i32)
        .ok_or_else(|| Failure::violation("dev.json has pid 0".to_owned()))?;
    Ok(kill_process(pid, Signal::KILL)?)
}

/// Returns whether the node's process has exited, even if it is still a zombie.
fn is_gone(node: &DevManifestNode) -> bool {
    match fs::read_to_string(format!("/proc/{}/stat", node.pid)) {
        Ok(stat) => stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('Z')),
        Err(_) => true,
    }
}
