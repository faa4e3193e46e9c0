//! Establishes connections to peers, and classifies the errors of failed calls.

use super::server::KnownPeerAddresses;
use super::tls::PeerTls;
use crate::local::LocalMember;
use crate::transport::{PeerCertIdentity, PeerTarget, TransportError};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use std::fmt::Debug;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

/// Timeout for establishing a connection, including the TLS handshake.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// An idle connection is pinged after this long, and closed if the ping goes unanswered for as long again.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// A failure to connect. A distinct type, so that "request not sent" can be told from "response lost".
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
struct ConnectError {
    why: String,
    /// No process listens at the address.
    is_refused: bool,
}

/// Remembers the certificate that a peer presented on a connection, and checks whether it has been revoked.
pub(super) struct PeerRevocationCheck {
    node: Weak<LocalMember>,
    shown: Mutex<Option<PeerCertIdentity>>,
}

impl PeerRevocationCheck {
    pub(super) fn new(node: Weak<LocalMember>) -> Self {
        Self { node, shown: Mutex::default() }
    }

    /// Stores the peer's certificate identity for later checks. Returns false if it is already revoked.
    fn accepts(&self, shown: PeerCertIdentity) -> bool {
        *self.shown.lock() = Some(shown);
        !self.refuses()
    }

    /// Returns whether the certificate that the peer last presented has been revoked.
    pub(super) fn refuses(&self) -> bool {
        let shown = *self.shown.lock();
        let refuses = |shown: PeerCertIdentity, node: Arc<LocalMember>| {
            node.deps.seal.refuses(shown.node_id, &shown.key_sha256)
        };
        shown.zip(self.node.upgrade()).is_some_and(|(shown, node)| refuses(shown, node))
    }
}

/// Creates a gRPC channel to a peer that connects lazily and reconnects when the connection is lost.
pub(super) fn open(
    to: PeerTarget,
    cluster: String,
    tls: PeerTls,
    addresses: &KnownPeerAddresses,
    revocation: Arc<PeerRevocationCheck>,
) -> Result<Channel, TransportError> {
    let endpoint = Endpoint::from_shared(format!("http://{}", to.address))
        .map_err(|error| not_sent(&format!("{}: {error}", to.address)))?
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(4 * 1024 * 1024)
        .initial_connection_window_size(8 * 1024 * 1024);
    let lost = Arc::new(AtomicBool::new(false));
    let addresses = addresses.clone();
    let connector = service_fn(move |_: http::Uri| {
        let (to, cluster, tls) = (to.clone(), cluster.clone(), tls.clone());
        let (lost, addresses, revocation) = (lost.clone(), addresses.clone(), revocation.clone());
        async move {
            let connecting = connect(&to, &cluster, tls, &addresses, &revocation);
            let connected = match tokio::time::timeout(CONNECT_TIMEOUT, connecting).await {
                Ok(Ok(stream)) => Ok(TokioIo::new(stream)),
                Ok(Err(error)) => Err(ConnectError {
                    why: format!("{}: {error}", to.address),
                    is_refused: error.kind() == io::ErrorKind::ConnectionRefused,
                }),
                Err(_) => Err(ConnectError {
                    why: format!("{}: connection timed out", to.address),
                    is_refused: false,
                }),
            };
            tell(&to, &lost, connected.as_ref().err());
            connected
        }
    });
    Ok(endpoint.connect_with_connector_lazy(connector))
}

/// Logs once when a peer becomes unreachable and once when it recovers, rather than on every attempt.
fn tell(to: &PeerTarget, lost: &AtomicBool, error: Option<&ConnectError>) {
    match (lost.swap(error.is_some(), Ordering::AcqRel), error) {
        (false, Some(error)) => {
            tracing::warn!(node = to.node_id, %error, "a member cannot be reached");
        }
        (true, None) => tracing::info!(node = to.node_id, "a member can be reached again"),
        _ => {}
    }
}

/// Connects to a peer, and checks that its certificate names the expected node and is not revoked.
pub(super) async fn connect(
    to: &PeerTarget,
    cluster: &str,
    tls: PeerTls,
    addresses: &KnownPeerAddresses,
    revocation: &PeerRevocationCheck,
) -> io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let socket = TcpStream::connect(&to.address).await?;
    socket.set_nodelay(true)?;
    addresses.remember(socket.peer_addr()?.ip());
    // Sent as SNI, for gateways that route by it. The certificate is checked for the node's id instead.
    let host = to.address.rsplit_once(':').map_or(to.address.as_str(), |(host, _)| host);
    let host = host.trim_matches(['[', ']']).to_owned();
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let stream = TlsConnector::from(tls.client.clone()).connect(name, socket).await?;
    let shown = tls.shown(stream.get_ref().1.peer_certificates(), cluster);
    match shown.filter(|shown| shown.node_id == to.node_id) {
        Some(shown) if revocation.accepts(shown) => Ok(stream),
        Some(_) => Err(io::Error::other("the peer's certificate has been revoked")),
        None => Err(io::Error::other(format!(
            "the peer's certificate names {}, not node {} of cluster {cluster:?}",
            shown.map_or("no node of this cluster".to_owned(), |it| format!("node {}", it.node_id)),
            to.node_id
        ))),
    }
}

/// Converts a gRPC status to a transport error that says whether the request may have been sent.
pub(super) fn failure(status: tonic::Status) -> TransportError {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(&status);
    while let Some(error) = cause {
        if let Some(connect) = error.downcast_ref::<ConnectError>() {
            return match connect.is_refused {
                true => TransportError::Refused(connect.why.clone()),
                false => TransportError::NotSent(connect.why.clone()),
            };
        }
        cause = error.source();
    }
    TransportError::Lost(format!("{:?}: {}", status.code(), status.message()))
}

pub(super) fn not_sent(why: &str) -> TransportError {
    TransportError::NotSent(why.to_owned())
}

pub(super) fn lost(why: &str) -> TransportError {
    TransportError::Lost(why.to_owned())
}
