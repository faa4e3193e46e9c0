//! Live reload of the node's certificate, trusted CAs and `peer.refuse` list. No other setting changes, and the node
//! stays unsealed.

use std::convert::Infallible;
use std::sync::Arc;

use arc_swap::ArcSwap;
use conclave_service::config::BlockedNodeIds;
use conclave_service::node::Services;
use tokio::signal::unix::Signal;

use crate::health::self_check::CertAndDiskMonitor;
use crate::process::clock_and_entropy::SystemClock;
use crate::tls::NodeTls;
use conclave_config::{Config, ConfigErrors};

/// The node's configuration, with the parts that can be reloaded at run time: TLS files and `peer.refuse`.
#[derive(Clone)]
pub struct ReloadableConfig {
    pub config: Arc<Config>,
    pub tls: Arc<NodeTls>,
    pub refused: BlockedNodeIds,
}

impl ReloadableConfig {
    /// Creates the reloadable state from the configuration and TLS files loaded at startup.
    pub fn new(config: Arc<Config>, tls: Arc<NodeTls>) -> Self {
        let refused = BlockedNodeIds::new(ArcSwap::from_pointee(config.peer.refuse.clone()));
        Self { config, tls, refused }
    }

    /// Reloads the TLS files and `peer.refuse`.
    ///
    /// # Errors
    /// Fails if a file is invalid, in which case nothing is changed.
    pub fn reload(&self) -> Result<(), ConfigErrors> {
        let now = self.config.read_again()?;
        self.tls.reload(&self.config, &SystemClock)?;
        self.refused.store(Arc::new(now.peer.refuse));
        Ok(())
    }

    /// Reloads the TLS files and `peer.refuse`, and checks the auto-unseal device, on every SIGHUP. Never returns.
    pub async fn keep_reloading(
        &self,
        check: &CertAndDiskMonitor<'_>,
        services: &Services,
        hangup: &mut Signal,
    ) -> Infallible {
        while hangup.recv().await.is_some() {
            match self.reload() {
                Ok(()) => tracing::info!(
                    peer.refuse = ?self.refused.load(),
                    "SIGHUP: reloaded the certificate, CAs and peer.refuse; other settings require a restart"
                ),
                Err(errors) => {
                    tracing::error!(%errors, "SIGHUP: reload failed; keeping the previous \
                     certificate, CAs and peer.refuse");
                }
            }
            check.certificate();
            services.request_device_check();
        }
        // No more signals can arrive.
        std::future::pending().await
    }
}
