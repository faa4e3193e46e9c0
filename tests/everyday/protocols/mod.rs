//! Runs the main job of each protocol on one real cluster of three nodes. `tests/programs` has the real clients.

mod http;
mod kmip;
mod kms_plugin;

use conclave_harness::{Cluster, Result, ensure};

use crate::common::{all_of, binary};

/// What each client protects. It has the length of an AES-256 key, because some protocols protect only keys.
const SECRET: &[u8; 32] = b"thirty-two bytes worth guarding.";

/// Asks a node for the secret. An error contains the node's response.
type ReadSecret = Box<dyn Fn(&Cluster, u32) -> Result<Vec<u8>>>;

/// A secret that a client has encrypted or stored through one protocol.
struct ProtectedSecret {
    protocol: &'static str,
    /// The ID or an alias of the key.
    key: String,
    /// Part of the protocol's response for a disabled key.
    refusal: &'static str,
    read: ReadSecret,
}

#[test]
fn every_protocol_works_on_each_node_obeys_a_disable_and_survives_the_leader() -> Result<()> {
    let mut cluster = start_cluster()?;
    let secrets = [
        grpc(&cluster)?,
        http::connect(&cluster)?,
        http::transit(&cluster)?,
        http::aws_kms(&cluster)?,
        http::key_protect(&cluster)?,
        kmip::register(&cluster)?,
        kms_plugin::encrypt(&cluster)?,
    ];

    all_of(secrets.iter().map(|secret| secret.check_readable(&cluster, &cluster.ids())))?;
    all_of(secrets.iter().map(|secret| secret.check_disable(&cluster)))?;

    let leader = cluster.wait_leader(&cluster.ids())?;
    let survivors = cluster.others(&[leader]);
    cluster.node(leader).kill9()?;
    cluster.wait_leader_among(&survivors, &survivors)?;

    all_of(secrets.iter().map(|secret| secret.check_readable(&cluster, &survivors)))
}

fn start_cluster() -> Result<Cluster> {
    let cluster = Cluster::builder(&binary()?).kmip().start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    Ok(cluster)
}

fn grpc(cluster: &Cluster) -> Result<ProtectedSecret> {
    cluster.cli().ok(&["key", "create", "grpc"])?;
    let ciphertext = cluster.cli().stdin(SECRET).ok(&["encrypt", "grpc"])?.stdout;

    Ok(ProtectedSecret {
        protocol: "gRPC",
        key: "grpc".to_owned(),
        refusal: "Disabled",
        read: Box::new(move |cluster, node| {
            Ok(cluster.cli_at(node).stdin(&ciphertext).ok(&["decrypt"])?.stdout)
        }),
    })
}

impl ProtectedSecret {
    fn check_readable(&self, cluster: &Cluster, nodes: &[u32]) -> Result<()> {
        for node in nodes {
            let place = format!("{} on node {node}", self.protocol);
            let read = (self.read)(cluster, *node).map_err(|failure| failure.context(&place))?;
            ensure(read == SECRET, || format!("{place} returned {read:?}"))?;
        }
        Ok(())
    }

    /// Disables the key, checks that every node refuses it at once, and enables it again.
    fn check_disable(&self, cluster: &Cluster) -> Result<()> {
        cluster.cli().ok(&["key", "disable", &self.key, "--yes"])?;

        for node in cluster.ids() {
            let outcome = (self.read)(cluster, node).map_err(|failure| failure.to_string());
            let is_refused = outcome.as_ref().is_err_and(|error| error.contains(self.refusal));
            ensure(is_refused, || format!("{} on node {node}: {outcome:?}", self.protocol))?;
        }

        cluster.cli().ok(&["key", "enable", &self.key]).map(drop)
    }
}
