//! TLS configuration for peer connections, and extraction of the node id from a peer's certificate.

use crate::transport::PeerCertIdentity;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use std::sync::Arc;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer, X509Certificate};

/// TLS configuration for connections between members. The server requires a client certificate, and both sides trust
/// only the cluster's own CA.
#[derive(Clone, Debug)]
pub struct PeerTls {
    /// TLS configuration for inbound connections.
    pub server: Arc<rustls::ServerConfig>,
    /// TLS configuration for outbound connections.
    pub client: Arc<rustls::ClientConfig>,
    /// SHA-256 implementation, used to fingerprint a peer's public key.
    pub sha256: fn(&[u8]) -> [u8; 32],
}

impl PeerTls {
    /// Returns a copy in which both client and server prefer the ALPN `protocol` to HTTP/2.
    pub(super) fn with_protocol(&self, protocol: &[u8]) -> Self {
        let mut tls = self.clone();
        Arc::make_mut(&mut tls.server).alpn_protocols.insert(0, protocol.to_vec());
        Arc::make_mut(&mut tls.client).alpn_protocols.insert(0, protocol.to_vec());
        tls
    }

    /// Returns the client certificate that this node currently presents on new connections.
    pub(super) fn own(&self) -> Option<Arc<CertifiedKey>> {
        self.client.client_auth_cert_resolver.resolve(&[], &[])
    }

    /// Returns the node id and key hash from a peer's certificate, if it names a node of this cluster.
    pub(super) fn shown(
        &self,
        chain: Option<&[CertificateDer<'_>]>,
        cluster: &str,
    ) -> Option<PeerCertIdentity> {
        let certificate = chain?.first()?;
        let node_id = node_named(certificate, cluster)?;
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        Some(PeerCertIdentity { node_id, key_sha256: (self.sha256)(parsed.public_key().raw) })
    }
}

/// The node id that a verified certificate (DER) names in a SAN URI
/// `conclave://CLUSTER/node/N` of this cluster; `None` if it names none.
pub fn node_named(certificate: &[u8], cluster: &str) -> Option<u32> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let prefix = format!("conclave://{cluster}/node/");
    let mut named = parsed
        .extensions()
        .iter()
        .filter_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectAlternativeName(san) => Some(&san.general_names),
            _ => None,
        })
        .flatten()
        .filter_map(|name| match name {
            GeneralName::URI(uri) => uri.strip_prefix(&prefix),
            _ => None,
        })
        .map(parse_id);
    // Reject a certificate that names more than one node.
    match (named.next(), named.next()) {
        (Some(id), None) => id,
        _ => None,
    }
}

/// Parses a positive node id. Rejects signs and leading zeros, so that each id has exactly one spelling.
fn parse_id(text: &str) -> Option<u32> {
    let id: u32 = text.parse().ok()?;
    (id.to_string() == text && id > 0).then_some(id)
}
