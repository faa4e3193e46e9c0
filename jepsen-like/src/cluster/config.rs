//! The configuration file of a node.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::network::{API_PORT, KMIP_PORT, LOCAL_PORT, Network, PEER_PORT};

/// The configuration settings that differ between nodes or between tests.
#[derive(Clone)]
pub struct NodeConfig {
    /// `cluster.name`.
    pub cluster: String,
    /// Node id, from 1.
    pub id: u32,
    /// How many members the cluster starts with.
    pub members: u32,
    /// The initial member that is a witness, if any.
    pub witness: Option<u32>,
    /// For a node that joins later: the id of the node to join through, and the join token's file.
    pub join: Option<(u32, PathBuf)>,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Directory with `ca.pem`, `node-N.pem` and `node-N.key`.
    pub pki: PathBuf,
    /// File name of the node's certificate without its extension: `node-N`.
    pub certificate: String,
    /// Whether the node serves KMIP.
    pub kmip: bool,
    /// Extra lines at the end of the file.
    pub extra: String,
}

impl NodeConfig {
    /// Renders the configuration file.
    pub fn to_toml(&self, network: &Network) -> String {
        let ip = network.ip(self.id);
        let pki = |name: &str| quoted(&self.pki.join(name));
        let mut text = String::new();
        let member = |id| {
            let ip = network.ip(id);
            let role = if self.witness == Some(id) { ", witness = true" } else { "" };
            format!("{{ id = {id}, peer = \"{ip}:{PEER_PORT}\", api = \"{ip}:{API_PORT}\"{role} }}")
        };
        let others = match &self.join {
            None => {
                let members: Vec<String> = (1..=self.members).map(member).collect();
                format!("initial_members = [{}]", members.join(", "))
            }
            Some((through, token)) => {
                let (ip, token) = (network.ip(*through), quoted(token));
                format!("join = \"{ip}:{API_PORT}\"\njoin_token_file = {token}")
            }
        };
        // Writing into a String cannot fail.
        let _ = write!(
            text,
            "[cluster]\nname = {:?}\n{others}\n\n\
             [node]\nid = {}\ndata_dir = {}\n\n\
             [api]\nlisten = \"{ip}:{API_PORT}\"\nadvertise = \"{ip}:{API_PORT}\"\n\n\
             [peer]\nlisten = \"{ip}:{PEER_PORT}\"\nadvertise = \"{ip}:{PEER_PORT}\"\n\n\
             [local]\nlisten = \"{}:{LOCAL_PORT}\"\n\n\
             [tls]\ncert = {}\nkey = {}\nca = {}\n\n\
             [log]\nformat = \"json\"\nlevel = \"info\"\n{}",
            self.cluster,
            self.id,
            quoted(&self.data_dir),
            network.local_ip(self.id),
            pki(&format!("{}.pem", self.certificate)),
            pki(&format!("{}.key", self.certificate)),
            pki("ca.pem"),
            self.extra,
        );
        if self.kmip {
            let _ = write!(text, "\n[kmip]\nlisten = \"{ip}:{KMIP_PORT}\"\n");
        }
        text
    }
}

fn quoted(path: &Path) -> String {
    format!("{:?}", path.to_string_lossy())
}
