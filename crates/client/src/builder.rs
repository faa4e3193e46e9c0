//! The builder that configures and creates a client.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::error::Error;
use crate::error_reason::Reason;
use crate::transport::attempt::AttemptSender;
use crate::transport::credentials::{CredentialFiles, CredentialStore};
use crate::transport::instance_header::instance_header;
use crate::transport::node::NodeEndpoint;
use crate::transport::tls::ClientKey;

/// The default timeout of a call, covering all of its attempts.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Configures a [`Client`]. Created by [`Client::builder`].
#[derive(Debug, Clone)]
pub struct ClientBuilder {
    addrs: Vec<String>,
    ca_cert: Option<PathBuf>,
    client_cert: Option<PathBuf>,
    client_key: Option<ClientKey>,
    token_file: Option<PathBuf>,
    instance: Option<String>,
    timeout: Duration,
    resolves_inline: bool,
}

impl ClientBuilder {
    pub(crate) fn new() -> Self {
        ClientBuilder {
            addrs: Vec::new(),
            ca_cert: None,
            client_cert: None,
            client_key: None,
            token_file: None,
            instance: None,
            timeout: DEFAULT_TIMEOUT,
            resolves_inline: false,
        }
    }

    /// Adds a node address, `HOST:PORT`. A single address may be that of a load balancer: if its node cannot serve, the
    /// client opens new connections to reach another.
    pub fn addr(mut self, addr: impl Into<String>) -> Self {
        self.addrs.push(addr.into());
        self
    }

    /// Adds several nodes.
    pub fn addrs(mut self, addrs: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.addrs.extend(addrs.into_iter().map(Into::into));
        self
    }

    /// Sets the PEM certificate of the CA that issued the nodes' certificates. Required; no other CA is trusted.
    /// The file is read again whenever a TLS handshake fails, so the CA may be replaced while the client runs.
    pub fn ca_cert(mut self, path: impl AsRef<Path>) -> Self {
        self.ca_cert = Some(path.as_ref().to_owned());
        self
    }

    /// Sets the PEM client certificate to authenticate with. Also requires [`ClientBuilder::client_key`].
    pub fn client_cert(mut self, path: impl AsRef<Path>) -> Self {
        self.client_cert = Some(path.as_ref().to_owned());
        self
    }

    /// Sets the file with the unencrypted private key of the client certificate, as PEM or DER.
    pub fn client_key(mut self, path: impl AsRef<Path>) -> Self {
        self.client_key = Some(ClientKey::File(path.as_ref().to_owned()));
        self
    }

    /// Sets the private key of the client certificate from memory, as DER in PKCS #8, PKCS #1 or SEC 1. Use this for a key that
    /// you have decrypted or fetched yourself. It replaces [`ClientBuilder::client_key`].
    pub fn client_key_der(mut self, der: &[u8]) -> Self {
        self.client_key = Some(ClientKey::Der(Arc::new(der.to_vec().into())));
        self
    }

    /// Sets the file that holds the bearer token: a Conclave token, or a JWT from an issuer that the cluster trusts.
    /// The file is read by [`ClientBuilder::build`], and again whenever a node refuses the token, so it may be replaced
    /// while the client runs. The same holds for the client certificate and its key.
    pub fn token_file(mut self, path: impl AsRef<Path>) -> Self {
        self.token_file = Some(path.as_ref().to_owned());
        self
    }

    /// Sets the instance (id or name) in which keys, aliases and key rings are looked up, created and listed. If unset,
    /// nodes use the instance `default` and accept key ids from any instance.
    pub fn instance(mut self, instance: impl Into<String>) -> Self {
        self.instance = Some(instance.into());
        self
    }

    /// How long one call may take, all attempts together. Default: [`DEFAULT_TIMEOUT`].
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Resolves host names on the thread that makes the call, for a process that must not start threads. A slow DNS server
    /// then blocks that thread, even beyond the timeout.
    pub fn resolve_on_calling_thread(mut self) -> Self {
        self.resolves_inline = true;
        self
    }

    /// Reads the configured files and creates the client. Does not connect yet.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` for an invalid address or instance, a missing CA certificate, a certificate without its key,
    /// or a file with invalid content; `LOCAL_FILE` for a file that cannot be read.
    pub fn build(self) -> Result<Client, Error> {
        if self.addrs.is_empty() {
            return Err(missing("no node address", "addrs"));
        }
        let nodes = self
            .addrs
            .iter()
            .map(|addr| {
                NodeEndpoint::new(addr.trim())
                    .map(|node| node.resolving_inline(self.resolves_inline))
            })
            .collect::<Result<Vec<_>, _>>()?;
        let ca = self.ca_cert.ok_or_else(|| missing("no CA certificate", "ca_cert"))?;
        let identity = match (self.client_cert, self.client_key) {
            (Some(cert), Some(key)) => Some((cert, key)),
            (None, None) => None,
            (Some(_), None) => {
                return Err(missing("no private key for the client certificate", "client_key"));
            }
            (None, Some(_)) => {
                return Err(missing("no certificate for the client key", "client_cert"));
            }
        };
        let instance = self.instance.as_deref().map(instance_header).transpose()?;
        let files = CredentialFiles { ca, identity, token: self.token_file };
        let credentials = CredentialStore::open(files)?;
        Ok(Client::new(nodes, AttemptSender::new(credentials, instance), self.timeout))
    }
}

fn missing(what: &str, how: &str) -> Error {
    Error::new(Reason::InvalidArgument, format!("{what} was given"), format!("set `{how}`"))
}
