//! A cluster of real server processes in a directory of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;

use crate::binary::BinaryUnderTest;
use crate::cli::CliRunner;
use crate::failure::{Failure, Result};
use crate::faults::netns::NamespaceNetwork;
use crate::wait::wait_until;
use config::NodeConfig;
use network::{Network, PortReservation};
use node::Node;
use pki::{OPERATOR, Pki};

pub(crate) mod ceremony;
pub mod config;
pub mod dev;
mod members;
pub mod network;
pub mod node;
pub mod pki;
mod status_queries;

/// If this environment variable is set, test directories are kept instead of deleted.
pub const KEEP_VARIABLE: &str = "CONCLAVE_KEEP";

/// Maximum attempts to start a cluster. If an address is in use, the next attempt picks new addresses.
const START_ATTEMPTS: u32 = 3;
/// Default timeout of CLI commands, generous enough for a debug build on a busy machine.
const COMMAND_TIMEOUT: &str = "20s";

/// A running cluster. Its processes are killed and its directory is removed when it is dropped.
pub struct Cluster {
    name: String,
    binary: BinaryUnderTest,
    network: Network,
    pki: Pki,
    nodes: Vec<Node>,
    timeout: &'static str,
    // Declared last, so that it is dropped after the processes that write to it.
    dir: TempDir,
}

/// Configures and starts a test cluster.
pub struct TestClusterBuilder {
    binary: BinaryUnderTest,
    issuer: BinaryUnderTest,
    name: String,
    members: u32,
    witness: Option<u32>,
    lab: Option<Arc<NamespaceNetwork>>,
    kmip: bool,
    extra: String,
    node_env: BTreeMap<u32, Vec<(OsString, OsString)>>,
}

impl Cluster {
    /// Returns a builder that defaults to three nodes of `binary` on loopback addresses.
    pub fn builder(binary: &BinaryUnderTest) -> TestClusterBuilder {
        TestClusterBuilder {
            binary: binary.clone(),
            issuer: binary.clone(),
            name: "test".to_owned(),
            members: 3,
            witness: None,
            lab: None,
            kmip: false,
            extra: String::new(),
            node_env: BTreeMap::new(),
        }
    }

    /// Creates a cluster of three stopped nodes from existing files in `dir`: `pki/`, `node-N/data`, `shares/` and
    /// `admin.token`. The configuration files are regenerated.
    pub fn adopt(
        binary: &BinaryUnderTest,
        name: &str,
        network: Network,
        dir: TempDir,
    ) -> Result<Cluster> {
        let builder = Cluster::builder(binary).name(name);
        let pki =
            Pki::open(CliRunner::new(binary.clone(), dir.path()), &dir.path().join("pki"), name);
        let nodes = (1..=builder.members).map(|id| builder.node(id, &network, &pki, dir.path()));
        let nodes = nodes.collect::<Result<_>>()?;
        let TestClusterBuilder { name, binary, .. } = builder;
        Ok(Cluster { name, binary, network, pki, nodes, timeout: COMMAND_TIMEOUT, dir })
    }

    /// Prepares a new node that will join via node `through` with a join token, and returns its id.
    pub fn prepare_next(&mut self, through: u32, token: &Path) -> Result<u32> {
        let id = self.nodes.len() as u32 + 1;
        self.pki.issue_node(id, &self.network.ip(id).to_string())?;
        let dir = self.dir().join(format!("node-{id}"));
        let config = NodeConfig {
            id,
            data_dir: dir.join("data"),
            certificate: format!("node-{id}"),
            join: Some((through, token.to_owned())),
            ..self.nodes[0].config().clone()
        };
        self.nodes.push(Node::prepare(config, &self.network, self.binary.clone(), &dir)?);
        Ok(id)
    }

    /// Reconfigures node `id`, which has lost its data, to rejoin via node `through` with a join token.
    pub fn prepare_again(&mut self, id: u32, through: u32, token: &Path) -> Result<()> {
        let before = self.node(id);
        let config =
            NodeConfig { join: Some((through, token.to_owned())), ..before.config().clone() };
        let dir = before.dir().to_owned();
        self.nodes[id as usize - 1] =
            Node::prepare(config, &self.network, self.binary.clone(), &dir)?;
        Ok(())
    }

    /// Gives all nodes, which must be stopped, new loopback addresses: in their configuration files, and in new
    /// certificates. Their data is not touched.
    pub fn move_all(&mut self) -> Result<()> {
        (self.network, _) = Network::loopback(self.nodes.len() as u32)?;
        for node in &mut self.nodes {
            let (config, dir) = (node.config().clone(), node.dir().to_owned());
            self.pki.reissue_node(config.id, &self.network.ip(config.id).to_string())?;
            *node = Node::prepare(config, &self.network, self.binary.clone(), &dir)?;
        }
        Ok(())
    }

    /// Starts three nodes, initializes the cluster and unseals all nodes.
    pub fn unsealed(binary: &BinaryUnderTest) -> Result<Cluster> {
        let cluster = Cluster::builder(binary).start()?;
        cluster.init()?;
        cluster.unseal_all()?;
        Ok(cluster)
    }

    /// Returns the directory that holds all of the cluster's files.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Name of the cluster.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the cluster's CA and certificates.
    pub fn pki(&self) -> &Pki {
        &self.pki
    }

    /// The program under test.
    pub fn binary(&self) -> &BinaryUnderTest {
        &self.binary
    }

    /// The network the nodes are on.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Ids of all members, started or not.
    pub fn ids(&self) -> Vec<u32> {
        self.nodes.iter().map(Node::id).collect()
    }

    /// Returns the ids of all members except those in `not`.
    pub fn others(&self, not: &[u32]) -> Vec<u32> {
        self.ids().into_iter().filter(|id| !not.contains(id)).collect()
    }

    /// Returns the node with this id.
    pub fn node(&mut self, id: u32) -> &mut Node {
        &mut self.nodes[index(id)]
    }

    /// API address of a node.
    pub fn address(&self, id: u32) -> &str {
        self.nodes[index(id)].address()
    }

    /// API addresses of these nodes, as `--addr` takes them.
    pub fn addresses(&self, ids: &[u32]) -> String {
        ids.iter().map(|id| self.address(*id)).collect::<Vec<_>>().join(",")
    }

    /// Returns the path of the administrator's token file, which [`Cluster::init`] creates.
    pub fn token_file(&self) -> PathBuf {
        self.dir().join("admin.token")
    }

    /// Returns a CLI runner with the administrator's token and the addresses of all nodes.
    pub fn cli(&self) -> CliRunner {
        self.cli_for(&self.ids())
    }

    /// Returns a CLI runner with the administrator's token and the address of node `id`.
    pub fn cli_at(&self, id: u32) -> CliRunner {
        self.cli_for(&[id])
    }

    /// Returns a CLI runner with the administrator's token and the addresses of the given nodes.
    pub fn cli_for(&self, ids: &[u32]) -> CliRunner {
        self.cli_bare(ids).token(&self.token_file())
    }

    /// Returns a CLI runner for node `id` that authenticates with the operator's certificate.
    pub fn cli_operator(&self, id: u32) -> CliRunner {
        self.cli_bare(&[id]).certificate(&self.pki.cert(OPERATOR), &self.pki.key(OPERATOR))
    }

    /// Returns a CLI runner for the given nodes, without credentials.
    pub fn cli_bare(&self, ids: &[u32]) -> CliRunner {
        CliRunner::new(self.binary.clone(), self.dir())
            .addr(&self.addresses(ids))
            .ca(&self.pki.cert("ca"))
            .timeout(self.timeout)
    }

    /// Sets the timeout (such as `2s`) of CLI runners created afterwards. `None` restores the default.
    pub fn set_timeout(&mut self, timeout: Option<&'static str>) {
        self.timeout = timeout.unwrap_or(COMMAND_TIMEOUT);
    }

    /// Sends SIGKILL to all nodes at once, then waits for them to exit.
    pub fn kill_all(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.send_sigkill()?;
        }
        for node in &mut self.nodes {
            node.gone(Duration::from_secs(10))?;
        }
        Ok(())
    }

    /// Starts all nodes, which must be stopped, and waits until they are ready.
    pub fn start_all(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.spawn()?;
        }
        for node in &mut self.nodes {
            node.wait_ready()?;
        }
        Ok(())
    }

    /// Polls `probe` until it succeeds. On timeout, the failure includes the tail of every node's log.
    pub fn wait<T>(
        &self,
        limit: Duration,
        what: &str,
        probe: impl FnMut() -> std::result::Result<T, String>,
    ) -> Result<T> {
        wait_until(limit, what, probe).map_err(|failure| self.with_logs(failure))
    }

    /// Appends the tail of every node's log to `failure`.
    pub fn with_logs(&self, failure: Failure) -> Failure {
        let tails: String = self.nodes.iter().map(|node| format!("\n{}", node.tail())).collect();
        match failure {
            Failure::Violation(text) => Failure::Violation(text + &tails),
            Failure::Harness(text) => Failure::Harness(text + &tails),
        }
    }
}

impl TestClusterBuilder {
    /// Name of the cluster, which its certificates carry.
    pub fn name(mut self, name: &str) -> TestClusterBuilder {
        self.name = name.to_owned();
        self
    }

    /// Sets the number of nodes.
    pub fn members(mut self, members: u32) -> TestClusterBuilder {
        self.members = members;
        self
    }

    /// Makes one of the nodes a witness, or none.
    pub fn witness(mut self, id: Option<u32>) -> TestClusterBuilder {
        self.witness = id;
        self
    }

    /// Runs each node in its own network namespace of `lab`.
    pub fn lab(mut self, lab: Arc<NamespaceNetwork>) -> TestClusterBuilder {
        self.lab = Some(lab);
        self
    }

    /// Issues the certificates with a different binary than the one the nodes run.
    pub fn issuer(mut self, issuer: &BinaryUnderTest) -> TestClusterBuilder {
        self.issuer = issuer.clone();
        self
    }

    /// Sets extra TOML to append to every node's configuration file.
    pub fn extra(mut self, toml: &str) -> TestClusterBuilder {
        self.extra = toml.to_owned();
        self
    }

    /// Makes every node serve KMIP.
    pub fn kmip(mut self) -> TestClusterBuilder {
        self.kmip = true;
        self
    }

    /// Enables readmission (peer-assisted unseal): unsealed nodes unseal a peer that restarts.
    pub fn readmits(self) -> TestClusterBuilder {
        self.extra("\n[seal]\nreadmission = true\nreadmissions_per_day = 10000\n")
    }

    /// Sets an environment variable for node `id` only.
    pub fn node_env(
        mut self,
        id: u32,
        name: impl Into<OsString>,
        value: impl Into<OsString>,
    ) -> TestClusterBuilder {
        self.node_env.entry(id).or_default().push((name.into(), value.into()));
        self
    }

    /// Creates the certificates and configuration files without starting any process.
    pub fn prepare(self) -> Result<Cluster> {
        self.lay_out().map(|(cluster, _)| cluster)
    }

    /// Creates the certificates and configuration files, starts all nodes and waits until they are ready.
    pub fn start(self) -> Result<Cluster> {
        let mut attempt = 1;
        loop {
            match self.try_start() {
                Err(failure) if attempt < START_ATTEMPTS && address_in_use(&failure) => {
                    attempt += 1
                }
                other => return other,
            }
        }
    }

    fn try_start(&self) -> Result<Cluster> {
        let (mut cluster, reserved) = self.lay_out()?;
        let mut reserved = reserved.into_iter();
        for node in &mut cluster.nodes {
            drop(reserved.next());
            node.spawn()?;
        }
        for node in &mut cluster.nodes {
            node.wait_ready()?;
        }
        Ok(cluster)
    }

    fn lay_out(&self) -> Result<(Cluster, Vec<PortReservation>)> {
        let dir = directory()?;
        let (network, reserved) = match &self.lab {
            Some(lab) => (Network::Namespaces(lab.clone()), Vec::new()),
            None => Network::loopback(self.members)?,
        };
        let cli = CliRunner::new(self.issuer.clone(), dir.path());
        let pki = Pki::init(cli, &dir.path().join("pki"), &self.name)?;
        pki.issue_operator()?;
        let mut nodes = Vec::new();
        for id in 1..=self.members {
            pki.issue_node(id, &network.ip(id).to_string())?;
            nodes.push(self.node(id, &network, &pki, dir.path())?);
        }
        let (name, binary) = (self.name.clone(), self.binary.clone());
        Ok((Cluster { name, binary, network, pki, nodes, timeout: COMMAND_TIMEOUT, dir }, reserved))
    }

    fn node(&self, id: u32, network: &Network, pki: &Pki, dir: &Path) -> Result<Node> {
        let node_dir = dir.join(format!("node-{id}"));
        let config = NodeConfig {
            cluster: self.name.clone(),
            id,
            members: self.members,
            witness: self.witness,
            join: None,
            data_dir: node_dir.join("data"),
            pki: pki.dir().to_owned(),
            certificate: format!("node-{id}"),
            kmip: self.kmip,
            extra: self.extra.clone(),
        };
        let mut binary = self.binary.clone();
        for (name, value) in self.node_env.get(&id).into_iter().flatten() {
            binary = binary.with_env(name, value);
        }
        Node::prepare(config, network, binary, &node_dir)
    }
}

/// Creates a temporary directory for one run. It is kept afterwards if `CONCLAVE_KEEP` is set.
pub fn directory() -> Result<TempDir> {
    let mut dir = tempfile::Builder::new().prefix("conclave-run-").tempdir()?;
    if std::env::var_os(KEEP_VARIABLE).is_some() {
        dir.disable_cleanup(true);
    }
    Ok(dir)
}

fn index(id: u32) -> usize {
    id as usize - 1
}

fn address_in_use(failure: &Failure) -> bool {
    failure.to_string().to_lowercase().contains("in use")
}
