//! One node of the cluster as the client sees it: its address and, once used, a connection.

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
    /// Parses `addr` as `HOST:PORT`. An IPv6 host must be in brackets.
    pub(crate) fn new(addr: &str) -> Result<Self, Error> {
        Self::parse(addr).ok_or_else(|| {
            Error::new(
                Reason::InvalidArgument,
                format!("`{addr}` is not an address: HOST:PORT is expected"),
                "write for example kms-1.example.org:7400, 10.0.0.1:7400 or [::1]:7400",
            )
        })
    }

    fn parse(addr: &str) -> Option<Self> {
        let (host, port) = addr.rsplit_once(':')?;
        let port: u16 = port.parse().ok().filter(|port| *port != 0)?;
        let bare = match host.strip_prefix('[') {
            Some(rest) => rest.strip_suffix(']')?,
            None if host.contains(':') => return None,
            None => host,
        };
        Some(NodeEndpoint {
            addr: addr.to_owned(),
            host: bare.to_owned(),
            port,
            name: ServerName::try_from(bare.to_owned()).ok()?,
            origin: format!("https://{addr}").parse().ok()?,
            open: Mutex::new(None),
        })
    }

    /// The address as it was given.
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
        for good in ["localhost:7400", "10.0.0.1:1", "[::1]:7400", "kms-1.example.org:65535"] {
            assert!(NodeEndpoint::new(good).is_ok(), "{good}");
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
