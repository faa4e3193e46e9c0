//! Locates the cluster under test: its node addresses, its leader and the credentials to use.

use std::path::{Path, PathBuf};

use conclave_client::{Client, Error, Reason};
use conclave_proto::v1::NodeState;
use serde::Deserialize;

use crate::args::BenchOptions;

/// The cluster under test: its leader, followers and credentials.
#[derive(Debug)]
pub struct TargetCluster {
    pub(crate) leader: String,
    pub(crate) followers: Vec<String>,
    pub(crate) ca_cert: PathBuf,
    pub(crate) token_file: PathBuf,
    /// Process ids of all nodes, if they run on this machine.
    pub(crate) pids: Vec<i32>,
    /// A folder on the disk of the nodes, if they run on this machine.
    pub(crate) disk: Option<PathBuf>,
    /// Whether the nodes are debug builds, if `conclave dev` has recorded that.
    pub(crate) is_debug_build: Option<bool>,
    /// The nodes' program, if the benchmark has started them.
    pub(crate) program: Option<PathBuf>,
    /// A client configured with the given node addresses.
    pub client: Client,
}

/// The fields that the benchmark needs from the `dev.json` file written by `conclave dev`.
#[derive(Deserialize)]
struct DevClusterFile {
    nodes: Vec<DevNode>,
    token_file: PathBuf,
    ca_cert: PathBuf,
    debug_build: Option<bool>,
}

#[derive(Deserialize)]
struct DevNode {
    api: String,
    pid: i32,
}

impl TargetCluster {
    /// Connects to the cluster and finds its leader and followers.
    ///
    /// # Errors
    /// A required file is missing, or the cluster is unreachable or has no leader.
    pub async fn find(options: &BenchOptions) -> Result<Self, Error> {
        match &options.dev {
            Some(folder) => Self::in_folder(folder).await,
            None => {
                let (ca, token) = (&options.ca_cert, &options.token_file);
                let ca = needed(ca, "--ca-cert (or --dir of a development cluster)")?;
                let token = needed(token, "--token-file (or --dir of a development cluster)")?;
                Self::at(&options.addrs, ca, token, Vec::new(), None).await
            }
        }
    }

    /// Connects to the development cluster that has this folder.
    ///
    /// # Errors
    /// The folder has no running cluster.
    pub async fn in_folder(folder: &Path) -> Result<Self, Error> {
        let DevClusterFile { nodes, token_file, ca_cert, debug_build } = dev(folder)?;
        let addrs: Vec<_> = nodes.iter().map(|node| node.api.clone()).collect();
        let pids = nodes.iter().map(|node| node.pid).collect();

        let target = Self::at(&addrs, ca_cert, token_file, pids, Some(folder.to_owned())).await?;
        Ok(Self { is_debug_build: debug_build, ..target })
    }

    async fn at(
        addrs: &[String],
        ca_cert: PathBuf,
        token_file: PathBuf,
        pids: Vec<i32>,
        disk: Option<PathBuf>,
    ) -> Result<Self, Error> {
        let builder = Client::builder().addrs(addrs.iter().map(|addr| addr.trim()));
        let client = builder.ca_cert(&ca_cert).token_file(&token_file).build()?;
        let nodes = client.status(None).await?.nodes;
        let in_state = |wanted: NodeState| {
            let nodes = nodes.iter().filter(move |node| node.state() == wanted);
            nodes.map(|node| node.api.clone()).collect::<Vec<_>>()
        };
        let (leaders, followers) = (in_state(NodeState::Leader), in_state(NodeState::Follower));
        let leader = leaders.into_iter().next().ok_or_else(|| {
            let text = "the cluster has no reachable leader";
            Error::new(Reason::NoQuorum, text, "run `conclave status`")
        })?;
        Ok(Self {
            leader,
            followers,
            ca_cert,
            token_file,
            pids,
            disk,
            is_debug_build: None,
            program: None,
            client,
        })
    }
}

fn dev(folder: &Path) -> Result<DevClusterFile, Error> {
    let path = folder.join("dev.json");
    let refused = |why: String| {
        let text = format!("{}: {why}", path.display());
        let next = "pass the directory of a running `conclave dev` cluster with --dir";
        Error::new(Reason::LocalFile, text, next)
    };
    let text = std::fs::read_to_string(&path).map_err(|error| refused(error.to_string()))?;
    serde_json::from_str(&text).map_err(|error| refused(error.to_string()))
}

fn needed(path: &Option<PathBuf>, how: &str) -> Result<PathBuf, Error> {
    path.clone().filter(|path| !path.as_os_str().is_empty()).ok_or_else(|| {
        let next = format!("pass {how}");
        Error::new(Reason::InvalidArgument, "a required file was not specified", next)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_without_a_cluster_is_refused_by_name() {
        let folder = tempfile::tempdir().unwrap();
        let refused = dev(folder.path()).err().unwrap();
        assert!(refused.message.contains("dev.json: No such file"), "{}", refused.message);
        std::fs::write(folder.path().join("dev.json"), "{}").unwrap();
        let refused = dev(folder.path()).err().unwrap();
        assert!(refused.message.contains("missing field `nodes`"), "{}", refused.message);
    }
}
