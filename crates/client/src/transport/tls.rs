//! TLS 1.3 configuration for connecting to nodes: the cluster's own CA and an optional client certificate.

use std::path::Path;
use std::sync::Arc;

use conclave_formats::text::{InputError, InputText};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::error::Error;
use crate::error_reason::Reason;

/// The ALPN identifier of HTTP/2, which gRPC requires.
pub(crate) const ALPN_H2: &[u8] = b"h2";

/// Paths of the certificate and private key with which the client authenticates.
pub(crate) struct ClientIdentity<'a> {
    pub(crate) cert: &'a Path,
    pub(crate) key: &'a Path,
}

/// A TLS configuration, and the certificates in it.
#[derive(Clone, Debug)]
pub(crate) struct TlsSettings {
    pub(crate) config: Arc<ClientConfig>,
    pub(crate) ca: Vec<CertificateDer<'static>>,
    /// The client certificate and its intermediates; empty if there is none.
    pub(crate) chain: Vec<CertificateDer<'static>>,
}

/// Builds a configuration that trusts only `ca`, allows only TLS 1.3, and presents `identity`, if any, as the client
/// certificate.
pub(crate) fn client_config(
    ca: &Path,
    identity: Option<ClientIdentity<'_>>,
) -> Result<TlsSettings, Error> {
    let (mut roots, trusted) = (RootCertStore::empty(), certificates(ca, "CA certificate")?);
    for cert in &trusted {
        roots.add(cert.clone()).map_err(|error| unusable(ca, "CA certificate", &error))?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|error| Error::new(Reason::InvalidArgument, format!("TLS: {error}"), ""))?
        .with_root_certificates(roots);
    let mut chain = Vec::new();
    let mut config = match identity {
        None => builder.with_no_client_auth(),
        Some(identity) => {
            chain = certificates(identity.cert, "client certificate")?;
            let key = private_key(identity.key)?;
            builder
                .with_client_auth_cert(chain.clone(), key)
                .map_err(|error| unusable(identity.cert, "client certificate", &error))?
        }
    };
    config.alpn_protocols = vec![ALPN_H2.to_vec()];
    Ok(TlsSettings { config: Arc::new(config), ca: trusted, chain })
}

fn certificates(path: &Path, what: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let certs = read(path, what)?.certificates().map_err(|error| unusable(path, what, &error))?;
    Ok(certs.into_iter().map(CertificateDer::from).collect())
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    const WHAT: &str = "client key";
    let der = read(path, WHAT)?.private_key().map_err(|error| unusable(path, WHAT, &error))?;
    let key = PrivateKeyDer::try_from(&der[..]).map(|key| key.clone_key());
    key.map_err(|_| unusable(path, WHAT, &InputError::Damaged { what: "private key" }))
}

fn read(path: &Path, what: &str) -> Result<InputText, Error> {
    InputText::read(path).map_err(|error| {
        Error::new(
            Reason::LocalFile,
            format!("cannot read the {what} {}: {error}", path.display()),
            "check the path and its permissions",
        )
    })
}

fn unusable(path: &Path, what: &str, why: &dyn std::fmt::Display) -> Error {
    Error::new(
        Reason::InvalidArgument,
        format!("cannot use the {what} {}: {why}", path.display()),
        format!("pass the PEM file that holds the {what}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_files_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        let error = client_config(&path, None).unwrap_err();
        assert_eq!(error.reason, Reason::LocalFile);
        assert!(error.message.contains("ca.pem"), "{}", error.message);
        std::fs::write(&path, "hello").unwrap();
        let error = client_config(&path, None).unwrap_err();
        assert_eq!(error.reason, Reason::InvalidArgument);
        assert!(error.message.contains("no PEM certificate"), "{}", error.message);
    }
}
