//! The CAs that the node trusts, and the rustls verifiers based on them. A reload replaces the CAs for all new connections.

use arc_swap::ArcSwap;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use std::sync::Arc;

/// The maximum number of intermediate certificates in a client's chain. Usually there are none.
const MAX_INTERMEDIATES: usize = 3;

/// The currently trusted CAs, swapped atomically on reload.
#[derive(Debug)]
pub(super) struct ReloadableTrustStore(ArcSwap<CaVerifiers>);

/// The rustls client and server certificate verifiers for one set of trusted CAs.
#[derive(Debug)]
pub(super) struct CaVerifiers {
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<WebPkiServerVerifier>,
}

impl CaVerifiers {
    /// # Errors
    /// Fails if rustls cannot build verifiers from `roots`, for example because it is empty.
    pub(super) fn new(
        roots: &Arc<RootCertStore>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, VerifierBuilderError> {
        let (roots, provider) = (|| roots.clone(), || provider.clone());
        Ok(Self {
            clients: WebPkiClientVerifier::builder_with_provider(roots(), provider()).build()?,
            servers: WebPkiServerVerifier::builder_with_provider(roots(), provider()).build()?,
        })
    }
}

impl ReloadableTrustStore {
    pub(super) fn new(authorities: CaVerifiers) -> Self {
        Self(ArcSwap::from_pointee(authorities))
    }

    pub(super) fn set(&self, authorities: CaVerifiers) {
        self.0.store(Arc::new(authorities));
    }
}

/// Delegates the checks of handshake signatures to a verifier of the trust store in the field `$store`.
macro_rules! delegate_signature_checks {
    ($store:tt, $verifier:ident) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.$store.0.load().$verifier.verify_tls12_signature(message, certificate, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.$store.0.load().$verifier.verify_tls13_signature(message, certificate, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.$store.0.load().$verifier.supported_verify_schemes()
        }
    };
}

/// Verifies the client certificates of inbound connections.
///
/// Rejects long chains before path building: about 50 KB of mutually signed certificates would keep the verifier, and
/// with it the thread that serves the connection, busy for seconds.
#[derive(Debug)]
pub(super) struct InboundCertVerifier {
    pub(super) trusted: Arc<ReloadableTrustStore>,
    /// Whether a client certificate is required.
    pub(super) mandatory: bool,
}

impl ClientCertVerifier for InboundCertVerifier {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if between.len() > MAX_INTERMEDIATES {
            return Err(Error::General(format!(
                "the client's chain has {} intermediate certificates; the limit is {MAX_INTERMEDIATES}",
                between.len()
            )));
        }
        self.trusted.0.load().clients.verify_client_cert(leaf, between, now)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    /// Sends no CA hints, because a borrowed list could not be updated when the CAs are reloaded.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    delegate_signature_checks!(trusted, clients);
}

/// Verifies the server certificates of the peers to which this node connects.
#[derive(Debug)]
pub(super) struct PeerServerCertVerifier(pub(super) Arc<ReloadableTrustStore>);

impl ServerCertVerifier for PeerServerCertVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.0.0.load().servers.verify_server_cert(leaf, between, name, ocsp, now)
    }

    delegate_signature_checks!(0, servers);
}
