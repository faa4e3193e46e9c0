//! The accept loop.

use tokio::net::TcpListener;

use super::connection::AcceptedConnection;
use super::connection_slots::{ConnectionLimits, ConnectionSlots};
use super::proxies::is_trusted;
use super::workers::ApiWorkerPool;
use crate::config::IpNetwork;
use crate::limits::ACCEPT_RETRY;

/// Accepts connections and passes each to a worker, until the future is dropped. When authenticated clients hold all
/// connection slots, further connections wait in the kernel's backlog.
pub async fn accept(listener: &TcpListener, workers: &ApiWorkerPool, proxies: &[IpNetwork]) {
    let places = ConnectionSlots::new(ConnectionLimits::of_node());
    loop {
        let accepted = async {
            let (stream, source) = listener.accept().await?;
            stream.set_nodelay(true)?;
            // Deregister the socket from this runtime, so that a worker can register it with its own.
            std::io::Result::Ok((stream.into_std()?, source))
        };
        match accepted.await {
            Ok((stream, source)) => {
                let place = places.take(source.ip()).await;
                let is_proxy = is_trusted(proxies, source.ip());
                workers.hand_over(AcceptedConnection { stream, source, is_proxy, place });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_RETRY).await;
            }
        }
    }
}
