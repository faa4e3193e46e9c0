//! The network interface: `PeerTransport` sends requests to peers and `PeerHandler` serves theirs. The gRPC implementation is
//! in `grpc`; the simulator has its own.

pub mod grpc;
pub(crate) mod isolated;
pub mod messages;
pub mod survey;

use conclave_core::ports::replica::{BoxFuture, Member};
use conclave_storage::SnapshotFile;
use futures::stream::BoxStream;
use messages::{
    InstallSnapshotResponse, PeerHeader, PeerRequest, PeerResponse, SnapshotHeaderFrame,
};
use std::fmt::Debug;
use std::time::Duration;
use uuid::Uuid;

/// The identity and address of the peer that a request is sent to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerTarget {
    /// The peer's node id, which its certificate must name.
    pub node_id: u32,
    /// The peer's member id, if known.
    pub member: Option<u64>,
    /// The peer's address, `host:port`.
    pub address: String,
}

/// Why a request to a peer got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// The request was definitely not sent.
    #[error("unreachable: {0}")]
    NotSent(String),
    /// The request was not sent because the connection was refused: no process listens at the address.
    #[error("unreachable: {0}")]
    Refused(String),
    /// The request may have been delivered, but no response arrived.
    #[error("no response: {0}")]
    Lost(String),
}

/// Sends requests, log entries and snapshots to other members.
pub trait PeerTransport: Send + Sync + 'static {
    /// Sends a request and waits up to `timeout` for the response.
    fn call(
        &self,
        to: PeerTarget,
        request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerResponse, TransportError>>;

    /// Opens a pipelined stream of encoded append requests. Responses arrive in order; the stream fails if one is
    /// outstanding for longer than `idle`.
    fn append(
        &self,
        to: PeerTarget,
        requests: BoxStream<'static, Vec<u8>>,
        idle: Duration,
    ) -> BoxFuture<'static, Result<AppendResponseStream, TransportError>>;

    /// Sends a snapshot; fails if there is no progress for `idle`.
    fn snapshot(
        &self,
        to: PeerTarget,
        head: SnapshotHeaderFrame,
        file: SnapshotFile,
        idle: Duration,
    ) -> BoxFuture<'static, Result<InstallSnapshotResponse, TransportError>>;

    /// Asks a peer for its [`PeerHandler::removal_notice`] about this node. Returns `None` if there is no response.
    fn removal_notice(&self, _to: PeerTarget) -> BoxFuture<'static, Option<Uuid>> {
        Box::pin(async { None })
    }
}

/// The stream of encoded responses to a stream of append requests.
pub type AppendResponseStream = BoxStream<'static, Result<Vec<u8>, TransportError>>;

/// The identity in the TLS certificate that a peer presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerCertIdentity {
    /// The node id that the certificate names.
    pub node_id: u32,
    /// SHA-256 of the certificate's public key.
    pub key_sha256: [u8; 32],
}

/// Serves requests from peers. The transport has verified that the caller's certificate names the node in the header;
/// the handler performs all other checks.
pub trait PeerHandler: Send + Sync + 'static {
    /// Returns whether the certificate is revoked or its node removed. Checked on every message.
    fn refuses(&self, shown: &PeerCertIdentity) -> bool;

    /// Returns the id of this cluster if the node was removed from it. This is all that a removed node can learn.
    fn removal_notice(&self, _node_id: u32) -> Option<Uuid> {
        None
    }

    /// Handles a single request from a peer.
    ///
    /// # Errors
    /// The caller was rejected. The error gives the reason in one sentence.
    fn call(
        &self,
        from: PeerHeader,
        request: PeerRequest,
    ) -> BoxFuture<'_, Result<PeerResponse, PeerRejection>>;

    /// Handles a stream of encoded append requests, and returns the stream of encoded responses. A request that cannot
    /// be decoded ends the stream.
    ///
    /// # Errors
    /// The caller was rejected, or this node is still starting.
    fn append(
        &self,
        from: PeerHeader,
        requests: BoxStream<'static, Vec<u8>>,
    ) -> Result<BoxStream<'static, Result<Vec<u8>, PeerRejection>>, PeerRejection>;

    /// Receives and installs a snapshot, given its header and the stream of its data chunks.
    ///
    /// # Errors
    /// The caller was rejected, this node is still starting, or the snapshot is incomplete or invalid.
    fn snapshot(
        &self,
        from: PeerHeader,
        head: SnapshotHeaderFrame,
        chunks: BoxStream<'static, Result<Vec<u8>, PeerRejection>>,
    ) -> BoxFuture<'_, Result<InstallSnapshotResponse, PeerRejection>>;
}

/// The reason why a peer's request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PeerRejection(pub String);

/// Builds the transport target (node id, member id and peer address) for a member.
pub(crate) fn target_of(member: u64, node: &Member) -> PeerTarget {
    PeerTarget { node_id: node.node_id, member: Some(member), address: node.peer.clone() }
}

/// Rejects a request with the text of `why`.
pub(crate) fn rejection(why: impl ToString) -> PeerRejection {
    PeerRejection(why.to_string())
}
