//! The listen addresses of a development cluster's nodes. Once configuration files exist they are authoritative,
//! because the addresses are also part of the replicated membership.

use conclave_formats::text::{InputError, InputText};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use conclave_client::{Client, Error};
use conclave_core::ports::platform::Entropy;

use super::folder::DevClusterFolder;
use conclave_config::InitialMember;
use conclave_node::ExitError;
use conclave_node::process::clock_and_entropy::SystemEntropy;

/// Default number of nodes, and default first port.
const DEFAULT_NODES: u32 = 3;
const DEFAULT_BASE_PORT: u16 = 7410;
/// Distance between the ports of two nodes.
const STEP: u16 = 10;
/// The start of the range from which free ports are picked: above those of well-known services, and below the ephemeral
/// port range.
const PICK_FROM: u16 = 12_000;
const PICK_SPAN: u16 = 18_000;
/// The maximum number of random base ports to try.
const MAX_PORT_ATTEMPTS: usize = 200;

/// How long to wait for killed processes to release their ports, and the polling interval for that wait.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The nodes and their addresses.
#[derive(Debug, PartialEq, Eq)]
pub struct DevPortLayout {
    /// The nodes in order of id, starting at 1.
    pub nodes: Vec<DevNodePorts>,
}

/// The id and listen ports of one development node, all on 127.0.0.1.
#[derive(Debug, PartialEq, Eq)]
pub struct DevNodePorts {
    /// The node's id.
    pub id: u32,
    /// The API port. The peer port is `port + 1`, the health probe port `port + 2`, and the KMIP port `port + 3`.
    pub port: u16,
}

impl DevNodePorts {
    /// Where clients connect.
    pub fn api(&self) -> String {
        address(self.port)
    }

    /// Where other members connect.
    pub fn peer(&self) -> String {
        address(self.port + 1)
    }

    /// Where probes connect.
    pub fn local(&self) -> String {
        address(self.port + 2)
    }

    /// The port of KMIP clients.
    pub fn kmip_port(&self) -> u16 {
        self.port.checked_add(3).unwrap_or_else(|| self.port - 1)
    }

    /// Where KMIP clients connect.
    pub fn kmip(&self) -> String {
        address(self.kmip_port())
    }

    /// The ports without which the node cannot start.
    fn ports(&self) -> [(u16, &'static str); 3] {
        [(self.port, "API"), (self.port + 1, "peer"), (self.port + 2, "local")]
    }
}

impl DevPortLayout {
    /// The console of the last node, because users first try stopping node 1. Passkeys do not work at an IP address.
    pub fn console_url(&self) -> String {
        let local = self.nodes.last().map(DevNodePorts::local).unwrap_or_default();
        format!("http://localhost:{}/console", local.rsplit(':').next().unwrap_or_default())
    }

    /// Returns the layout recorded in the folder, or a new one, after checking that all of its ports are free.
    ///
    /// # Errors
    /// Fails if the arguments conflict with the recorded layout, or a port is in use.
    pub async fn settle(
        folder: &DevClusterFolder,
        nodes: Option<u32>,
        base_port: Option<u16>,
    ) -> Result<Self, ExitError> {
        match Self::recorded(folder)? {
            Some(layout) => {
                layout.agrees(folder, nodes, base_port)?;
                layout.wait_until_free().await;
                layout.check_free(
                    "the existing cluster requires this port: stop that process, or choose \
                     another directory with --dir",
                )?;
                Ok(layout)
            }
            None => {
                Self::fresh(nodes.unwrap_or(DEFAULT_NODES), base_port.unwrap_or(DEFAULT_BASE_PORT))
            }
        }
    }

    /// Returns the `cluster.initial_members` list for the nodes' configuration files.
    pub fn members(&self) -> Vec<InitialMember> {
        let member = |place: &DevNodePorts| InitialMember {
            id: place.id,
            peer: place.peer(),
            api: place.api(),
            site: None,
            witness: false,
        };
        self.nodes.iter().map(member).collect()
    }

    /// A client of all nodes that authenticates with a token.
    ///
    /// # Errors
    /// The token or the CA certificate cannot be read.
    pub fn client(&self, folder: &DevClusterFolder, token_file: &Path) -> Result<Client, Error> {
        Client::builder()
            .addrs(self.nodes.iter().map(DevNodePorts::api))
            .ca_cert(folder.pki().join("ca.pem"))
            .token_file(token_file)
            .build()
    }

    fn fresh(nodes: u32, base_port: u16) -> Result<Self, ExitError> {
        if base_port == 0 {
            return Self::pick(nodes);
        }
        let layout = Self::at(nodes, base_port).ok_or_else(|| {
            ExitError::usage(
                format!(
                    "--base-port {base_port}: the cluster would need ports up to {}",
                    last_port(nodes, base_port)
                ),
                "choose a lower --base-port; the highest port is 65535",
            )
        })?;
        layout
            .check_free("stop that process, or choose another --base-port (0 picks free ports)")?;
        Ok(layout)
    }

    fn pick(nodes: u32) -> Result<Self, ExitError> {
        for _ in 0..MAX_PORT_ATTEMPTS {
            let mut random = [0u8; 2];
            SystemEntropy.fill(&mut random);
            let base = PICK_FROM + u16::from_be_bytes(random) % (PICK_SPAN / STEP) * STEP;
            if let Some(layout) = Self::at(nodes, base)
                && layout.first_taken().is_none()
            {
                return Ok(layout);
            }
        }
        Err(ExitError::refused(
            format!("no free ports were found for a {nodes}-node cluster"),
            "choose the ports with --base-port",
        ))
    }

    fn at(nodes: u32, base: u16) -> Option<Self> {
        u16::try_from(last_port(nodes, base)).ok()?;
        let place = |id| DevNodePorts { id, port: base + STEP * (id as u16 - 1) };
        Some(Self { nodes: (1..=nodes).map(place).collect() })
    }

    /// Reads the layout from node 1's configuration file, if that file exists.
    fn recorded(folder: &DevClusterFolder) -> Result<Option<Self>, ExitError> {
        let path = folder.config(1);
        let Some(text) = folder.read(&path)? else { return Ok(None) };
        let unusable = || {
            ExitError::refused(
                format!("{}: cannot read cluster.initial_members", path.display()),
                "restore the file, or choose another directory with --dir",
            )
        };
        let parse = |text: &str| text.parse().map_err(|_| InputError::Damaged { what: "TOML" });
        let table: toml::Table =
            InputText::decode(&text).parse_structured(parse).map_err(|_| unusable())?;
        let members = table.get("cluster").and_then(|cluster| cluster.get("initial_members"));
        let members: Vec<InitialMember> =
            members.cloned().and_then(|list| list.try_into().ok()).ok_or_else(unusable)?;
        let place = |member: &InitialMember| {
            let port = member.api.rsplit_once(':')?.1.parse().ok()?;
            Some(DevNodePorts { id: member.id, port })
        };
        let nodes: Option<Vec<DevNodePorts>> = members.iter().map(place).collect();
        let layout = Self { nodes: nodes.ok_or_else(unusable)? };
        let without_sites =
            members.into_iter().map(|member| InitialMember { site: None, ..member });
        if layout.nodes.is_empty() || !without_sites.eq(layout.members()) {
            Err(unusable())
        } else {
            Ok(Some(layout))
        }
    }

    fn agrees(
        &self,
        folder: &DevClusterFolder,
        nodes: Option<u32>,
        base_port: Option<u16>,
    ) -> Result<(), ExitError> {
        let root = folder.root().display();
        let own = self.nodes.len();
        if let Some(asked) = nodes.filter(|asked| *asked as usize != own) {
            return Err(ExitError::usage(
                format!("--nodes {asked}: {root} holds a {own}-node cluster"),
                "omit --nodes, or choose another directory with --dir",
            ));
        }
        let port = self.nodes[0].port;
        if let Some(asked) = base_port.filter(|asked| *asked != 0 && *asked != port) {
            return Err(ExitError::refused(
                format!("--base-port {asked}: the cluster in {root} has base port {port}"),
                "omit --base-port, or choose another directory with --dir",
            ));
        }
        Ok(())
    }

    /// Waits briefly for the ports, which the nodes of a just-killed `conclave dev` may still hold.
    async fn wait_until_free(&self) {
        let freed = async {
            while self.first_taken().is_some() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        // On a timeout, the caller's `check_free` reports the port that is still in use.
        let _ = tokio::time::timeout(PORT_RELEASE_TIMEOUT, freed).await;
    }

    fn check_free(&self, next: &str) -> Result<(), ExitError> {
        match self.first_taken() {
            None => Ok(()),
            Some((port, what, id, error)) if error.kind() == io::ErrorKind::AddrInUse => {
                Err(ExitError::refused(
                    format!("port {port} ({what} of node {id}) is in use by another process"),
                    next,
                ))
            }
            Some((port, what, id, error)) => Err(ExitError::refused(
                format!("port {port} ({what} of node {id}) cannot be used: {error}"),
                next,
            )),
        }
    }

    fn first_taken(&self) -> Option<(u16, &'static str, u32, io::Error)> {
        // Keep every listener bound until all ports have been tried, so that a duplicate port is detected.
        let mut held = Vec::new();
        for place in &self.nodes {
            for (port, what) in place.ports() {
                match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
                    Ok(listener) => held.push(listener),
                    Err(error) => return Some((port, what, place.id, error)),
                }
            }
        }
        None
    }
}

fn last_port(nodes: u32, base: u16) -> u32 {
    u32::from(base) + u32::from(STEP) * (nodes - 1) + 2
}

fn address(port: u16) -> String {
    format!("{}:{port}", Ipv4Addr::LOCALHOST)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dev::certs_and_configs;
    use conclave_node::exit;

    fn folder() -> (tempfile::TempDir, DevClusterFolder) {
        let parent = tempfile::tempdir().unwrap();
        let folder = DevClusterFolder::open(&parent.path().join("dev")).unwrap();
        (parent, folder)
    }

    #[test]
    fn ports_follow_the_documented_rule() {
        let layout = DevPortLayout::at(3, 7410).unwrap();
        let ports: Vec<_> =
            layout.nodes.iter().map(|n| (n.id, n.api(), n.peer(), n.local())).collect();
        let at = |port: u16| format!("127.0.0.1:{port}");
        assert_eq!(
            ports,
            [
                (1, at(7410), at(7411), at(7412)),
                (2, at(7420), at(7421), at(7422)),
                (3, at(7430), at(7431), at(7432)),
            ]
        );
        assert_eq!(DevPortLayout::at(7, 65_480), None);
        assert!(DevPortLayout::at(7, 65_473).is_some());
    }

    #[tokio::test]
    async fn a_port_in_use_is_named() {
        let (_parent, folder) = folder();
        let picked = DevPortLayout::settle(&folder, Some(1), Some(0)).await.unwrap();
        let port = picked.nodes[0].port;
        let _taken = TcpListener::bind(picked.nodes[0].peer()).unwrap();
        let failure = DevPortLayout::settle(&folder, Some(1), Some(port)).await.unwrap_err();
        assert_eq!(failure.code, exit::FAILED);
        let expected = format!("error: port {} (peer of node 1) is in use", port + 1);
        assert!(failure.to_string().starts_with(&expected), "{failure}");
    }

    #[tokio::test]
    async fn the_layout_of_a_folder_stays() {
        let (_parent, folder) = folder();
        let first = DevPortLayout::settle(&folder, Some(3), Some(0)).await.unwrap();
        let sites = ["a", "b", "c"].map(String::from);
        certs_and_configs::prepare(&folder, &first, None, &sites).unwrap();
        for (nodes, base) in [(None, None), (Some(3), Some(0)), (None, Some(first.nodes[0].port))] {
            assert_eq!(DevPortLayout::settle(&folder, nodes, base).await.unwrap(), first);
        }
        let other = DevPortLayout::settle(&folder, Some(5), None).await.unwrap_err();
        assert_eq!(other.code, exit::USAGE);
        assert!(other.to_string().contains("holds a 3-node cluster"), "{other}");
        let other = DevPortLayout::settle(&folder, None, Some(7410)).await.unwrap_err();
        assert!(other.to_string().contains("has base port"), "{other}");
        let _taken = TcpListener::bind(first.nodes[2].local()).unwrap();
        let failure = DevPortLayout::settle(&folder, None, None).await.unwrap_err().to_string();
        assert!(failure.contains("(local of node 3) is in use"), "{failure}");
        std::fs::write(folder.config(1), "[cluster]").unwrap();
        let failure = DevPortLayout::settle(&folder, None, None).await.unwrap_err().to_string();
        assert!(failure.contains("cannot read cluster.initial_members"), "{failure}");
    }
}
