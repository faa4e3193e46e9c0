//! Who is at the other end of a connection, as the server's TLS and sockets tell it.

use crate::last_token::LastToken;
use conclave_formats::names::CertName;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// What is known of a connection. The server puts one value into the extensions of each request;
/// a request without one is treated as a connection of which nothing is known.
#[derive(Clone, Debug, Default)]
pub struct PeerIdentity {
    /// The client certificate, if one was shown. The handshake has checked it; it may have expired since.
    pub certificate: Option<CertificateIdentity>,
    /// Where it comes from; `None`: not known.
    pub source: Option<SocketAddr>,
    /// What the services have learnt of the other end.
    pub standing: Arc<Standing>,
}

impl PeerIdentity {
    /// The address that audit records show. An IPv4 client of an IPv6 socket appears with its IPv4 address.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.source.map(|source| source.ip().to_canonical())
    }
}

/// Whether somebody of the cluster is at the other end of a connection: a good credential was shown, or a
/// good share given. Others may have to go when a node has too many connections.
#[derive(Debug, Default)]
pub struct Standing {
    is_known: AtomicBool,
    shares: Notify,
    pub(crate) last_token: LastToken,
}

impl Standing {
    /// Whether the other end is known.
    pub fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Relaxed)
    }

    /// Shares pass through the buffers of this connection, which are wiped only when it ends.
    pub(crate) fn carries_shares(&self) {
        self.shares.notify_one();
    }

    /// Waits for the next time that they do.
    pub async fn has_carried_shares(&self) {
        self.shares.notified().await;
    }

    /// From now on the other end is known.
    pub fn vouch(&self) {
        if !self.is_known() {
            self.is_known.store(true, Ordering::Relaxed);
        }
    }
}

/// What counts as one source: an address of IPv4, or a /64 of IPv6, since one host owns at least that much.
pub fn network_of(source: IpAddr) -> IpAddr {
    match source {
        IpAddr::V6(address) => {
            IpAddr::V6(Ipv6Addr::from(u128::from(address) & !u128::from(u64::MAX)))
        }
        address => address,
    }
}

/// A client certificate as far as it matters here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateIdentity {
    /// Its SAN URI, if it is one of ours.
    pub name: Option<CertName>,
    /// SHA-256 of its DER.
    pub sha256: [u8; 32],
    /// SHA-256 of the public key in it.
    pub key_sha256: [u8; 32],
    /// From when on it has expired, in milliseconds since the Unix epoch, by the clock of the node.
    pub over_ms: u64,
}
