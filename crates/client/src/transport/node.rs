//! One node of the cluster as the client sees it: its address and, once used, a connection.

use conclave_formats::values::address::{Address, AddressError};
use std::sync::Arc;

use http::Uri;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::sync::Mutex;

use super::connection::{self, Connection};
use crate::error::Error;
use crate::error_reason::Reason;

/// A node's API address and the cached connection to it, if any.
pub(crate) struct NodeEndpoint {
    addr: String,
    host: String,
    port: u16,
    name: ServerName<'static>,
    origin: Uri,
    open: Mutex<Option<Connection>>,
}

/// The connection and origin URI needed to send one gRPC call to a node.
pub(crate) struct ConnectionHandle {
    pub(crate) connection: Connection,
    pub(crate) origin: Uri,
    /// Whether the connection was already open before this call.
    pub(crate) reused: bool,
}

impl NodeEndpoint {
    /// Parses `addr` as `HOST:PORT` or `https://HOST:PORT`. An IPv6 host must be in brackets.
    pub(crate) fn new(addr: &str) -> Result<Self, Error> {
        let invalid = |error: AddressError| {
            // Do not repeat a URL's user name and password.
            let shown = addr.rsplit('@').next().unwrap_or_default();
            let with_port = format!("{}:7400", shown.trim_end_matches('/'));
            let next = match Address::parse(&with_port) {
                Ok(meant) if error == AddressError::NoPort => {
                    format!("add the API port, by default {meant}")
                }
                _ => "write, for example, kms-1.example.org:7400 or [::1]:7400".to_owned(),
            };
            let message = format!("`{shown}` is not a HOST:PORT address: {}", error.problem());
            Error::new(Reason::InvalidArgument, message, next)
        };
        let address = Address::parse(addr).map_err(invalid)?;
        let name = ServerName::try_from(address.host.clone());
        Ok(NodeEndpoint {
            addr: address.to_string(),
            name: name.map_err(|_| invalid(AddressError::NoHost))?,
            origin: format!("https://{address}")
                .parse()
                .map_err(|_| invalid(AddressError::NoHost))?,
            host: address.host,
            port: address.port,
            open: Mutex::new(None),
        })
    }

    /// The address as `HOST:PORT`.
    pub(crate) fn addr(&self) -> &str {
        &self.addr
    }

    /// Returns the cached connection, or opens a new one if there is none or it has closed.
    pub(crate) async fn wire(&self, tls: &Arc<ClientConfig>) -> Result<ConnectionHandle, String> {
        let mut open = self.open.lock().await;
        let (connection, reused) = match open.as_ref().filter(|open| !open.is_closed()) {
            Some(connection) => (connection.clone(), true),
            None => {
                let tls = Arc::clone(tls);
                let fresh = Connection::open(self.address(), self.name.clone(), tls).await?;
                (open.insert(fresh).clone(), false)
            }
        };
        Ok(ConnectionHandle { connection, origin: self.origin.clone(), reused })
    }

    /// Returns the TLS alert with which the node rejects the client certificate, if it does.
    pub(crate) async fn certificate_refusal(&self, tls: &Arc<ClientConfig>) -> Option<String> {
        connection::certificate_refusal(self.address(), self.name.clone(), Arc::clone(tls)).await
    }

    fn address(&self) -> (&str, u16) {
        (&self.host, self.port)
    }

    /// Drops the cached connection after a failed request, so that the next call reconnects.
    pub(crate) async fn forget(&self) {
        *self.open.lock().await = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        for valid in
            ["localhost:7400", "10.0.0.1:1", "https://[::1]:7400/", "kms-1.example.org:65535"]
        {
            assert!(NodeEndpoint::new(valid).is_ok(), "{valid}");
        }
        for bad in ["", "localhost", "localhost:", "localhost:0", "localhost:65536", ":7400"] {
            assert!(NodeEndpoint::new(bad).is_err(), "{bad}");
        }
        for bad in ["::1:7400", "[::1:7400", "http://localhost:7400", "a b:7400", "a/b:7400"] {
            let error =
                NodeEndpoint::new(bad).err().unwrap_or_else(|| panic!("{bad} was accepted"));
            assert!(error.message.contains("HOST:PORT"), "{}", error.message);
        }
    }
}
