//! The node's sockets, and the listeners on the optional ones.

use super::reload::ReloadableConfig;
use super::{cannot_run, front_ends};
use crate::audit::log_files::NodeAuditLogs;
use crate::exit_error::ExitError;
use crate::health::scrapers::Scrapers;
use crate::listen::{self, Listener};
use conclave_config::Config;
use conclave_service::node::Services;
use std::net::TcpListener;
use std::sync::Arc;

/// The node's listening sockets, bound before the state and log are opened.
pub(super) struct ListenerSockets {
    pub(super) api: TcpListener,
    /// `None` in a rehearsal.
    pub(super) peer: Option<TcpListener>,
    pub(super) local: TcpListener,
    pub(super) metrics: Option<TcpListener>,
    pub(super) kmip: Option<TcpListener>,
}

impl ListenerSockets {
    pub(super) fn bind(config: &Config, is_rehearsal: bool) -> Result<Self, ExitError> {
        let peer = (!is_rehearsal).then_some(&config.peer.listen);
        let metrics = config.metrics.listen.as_deref();
        Ok(Self {
            api: listen::bind("api.listen", &config.api.listen)?,
            peer: peer.map(|address| listen::bind("peer.listen", address)).transpose()?,
            local: listen::bind("local.listen", &config.local.listen)?,
            metrics: metrics.map(|address| listen::bind("metrics.listen", address)).transpose()?,
            kmip: match config
                .kmip
                .listen
                .as_deref()
                .map(|address| listen::bind("kmip.listen", address))
            {
                // Scripts that predate this port copy a development node's file, and change only its other addresses.
                Some(Err(error)) if config.development.enabled => {
                    tracing::warn!(%error, "this development node does not serve KMIP");
                    None
                }
                bound => bound.transpose()?,
            },
        })
    }
}

/// Returns the listener on the socket of `metrics.listen`, if that is set.
pub(super) fn metrics_listener(
    files: &ReloadableConfig,
    socket: Option<TcpListener>,
    services: &Services,
    scrapers: &Arc<Scrapers>,
    workers: usize,
) -> Result<Option<Listener>, ExitError> {
    let Some(socket) = socket else { return Ok(None) };
    let socket = tokio::net::TcpListener::from_std(socket).map_err(|e| cannot_run(&e))?;
    let scrapers = files.config.metrics.require_client_cert.then(|| scrapers.clone());
    let tls = files.tls.metrics()?;
    Ok(Some(listen::metrics::listener(socket, tls, services.clone(), scrapers, workers)))
}

/// Returns the listener on the socket of `kmip.listen`, if that is set.
pub(super) fn kmip_listener(
    files: &ReloadableConfig,
    socket: Option<TcpListener>,
    services: &Services,
    journals: &NodeAuditLogs,
) -> Result<Option<Listener>, ExitError> {
    let Some(socket) = socket else { return Ok(None) };
    let routers = journals
        .of_workers()
        .map(|journal| front_ends::router(conclave_api::routes(services, journal), Vec::new()));
    Ok(Some(Listener {
        socket: tokio::net::TcpListener::from_std(socket).map_err(|e| cannot_run(&e))?,
        tls: files.tls.kmip()?,
        trusted_proxies: files.config.api.trusted_proxies.clone(),
        handlers: listen::kmip::handlers(&files.config.kmip, services, routers),
    }))
}
