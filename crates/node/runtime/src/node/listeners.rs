//! The node's sockets, and the listeners for clients, which follow the configuration.

use super::front_ends::{self, EnabledFrontEnds};
use crate::audit::log_files::NodeAuditLogs;
use crate::exit_error::ExitError;
use crate::health::scrapers::Scrapers;
use crate::listen::login_settings::LoginSettingsEndpoint;
use crate::listen::{
    self, ApiWorkerPool, DrainSignal, HttpHandler, Listener, OptionalPort, ProtocolHandler,
    ReloadableRouter,
};
use crate::outbound::openid_sign_in::OpenIdSignIn;
use crate::tls::NodeTls;
use conclave_config::Config;
use conclave_console::ConsoleTlsMode;
use conclave_proto::dispatch::Routes;
use conclave_service::node::Services;
use conclave_service::node::supervisor::job_span;
use std::convert::Infallible;
use std::net::TcpListener;
use std::sync::Arc;
use tracing::Instrument;

/// The node's listening sockets, bound before the state and log are opened.
pub(super) struct ListenerSockets {
    /// `None` in a rehearsal.
    pub(super) peer: Option<TcpListener>,
    pub(super) local: TcpListener,
    pub(super) clients: ClientSockets,
}

/// The sockets of [`ClientListeners`].
pub(super) struct ClientSockets {
    api: TcpListener,
    metrics: Option<TcpListener>,
    kmip: Option<TcpListener>,
}

impl ListenerSockets {
    pub(super) fn bind(config: &Config, is_rehearsal: bool) -> Result<Self, ExitError> {
        let bind_if_set = |setting: &str, address: Option<&String>| {
            address.map(|address| listen::bind(setting, address)).transpose()
        };

        let api = listen::bind("api.listen", &config.api.listen)?;
        let peer = bind_if_set("peer.listen", (!is_rehearsal).then_some(&config.peer.listen))?;
        let local = listen::bind("local.listen", &config.local.listen)?;
        let metrics = bind_if_set("metrics.listen", config.metrics.listen.as_ref())?;
        let kmip = bind_if_set("kmip.listen", config.kmip.listen.as_ref())?;
        Ok(Self { peer, local, clients: ClientSockets { api, metrics, kmip } })
    }
}

/// The listeners for the API, metrics and KMIP. Dropping them closes their ports.
pub(super) struct ClientListeners {
    api: Listener,
    api_socket: tokio::net::TcpListener,
    /// For each worker: its gRPC services, and the router that adds the front ends.
    api_routers: Vec<(Routes, ReloadableRouter)>,
    metrics: Listener,
    metrics_port: OptionalPort,
    metrics_router: ReloadableRouter,
    kmip: Listener,
    kmip_port: OptionalPort,
    /// The console at `local.listen`, which only a development node has.
    loopback_console: Option<(Routes, ReloadableRouter)>,
    login: LoginSettingsEndpoint,
    services: Services,
    scrapers: Arc<Scrapers>,
    drain_signal: Arc<DrainSignal>,
}

impl ClientListeners {
    pub(super) fn new(
        config: &Config,
        tls: &NodeTls,
        sockets: ClientSockets,
        services: &Services,
        journals: &NodeAuditLogs,
        scrapers: Arc<Scrapers>,
        drain_signal: Arc<DrainSignal>,
    ) -> Result<Self, ExitError> {
        let routes =
            |journal| (conclave_api::routes(services, journal), ReloadableRouter::default());
        let api_routers: Vec<_> = journals.of_workers().map(routes).collect();
        let api_handlers = api_routers.iter().map(|(_, router)| -> Arc<dyn ProtocolHandler> {
            Arc::new(HttpHandler::new(router.clone()).with_body_limit(conclave_transit::body_limit))
        });
        let metrics_router = ReloadableRouter::default();
        let metrics_handler: Arc<dyn ProtocolHandler> =
            Arc::new(HttpHandler::new(metrics_router.clone()));

        let listener = |tls, handlers| Listener { tls, trusted_proxies: Vec::new(), handlers };
        let port = |setting, address, socket: Option<TcpListener>| {
            let socket = socket.map(listen::register).transpose();
            socket.map(|socket| OptionalPort { setting, address, socket })
        };
        let mut listeners = Self {
            api: listener(tls.api()?, api_handlers.collect()),
            api_socket: listen::register(sockets.api)?,
            metrics: listener(tls.metrics()?, vec![metrics_handler; api_routers.len()]),
            metrics_port: port("metrics.listen", config.metrics.listen.clone(), sockets.metrics)?,
            metrics_router,
            kmip: listener(tls.kmip()?, Vec::new()),
            kmip_port: port("kmip.listen", config.kmip.listen.clone(), sockets.kmip)?,
            api_routers,
            loopback_console: journals
                .records()
                .refusals
                .filter(|_| config.development.enabled)
                .map(routes),
            login: LoginSettingsEndpoint {
                cluster: config.cluster.name.clone(),
                ca_pem: tls.ca_pem(),
                services: services.clone(),
            },
            services: services.clone(),
            scrapers,
            drain_signal,
        };

        listeners.configure_front_ends(config);
        listeners.configure_metrics(config);
        listeners.configure_kmip(config);
        Ok(listeners)
    }

    /// The number of worker threads that the listeners have handlers for.
    pub(super) fn workers(&self) -> usize {
        self.api_routers.len()
    }

    /// Returns the console for the loopback listener, if this is a development node.
    pub(super) fn loopback_console(&self) -> Option<ReloadableRouter> {
        self.loopback_console.as_ref().map(|(_, router)| router.clone())
    }

    /// Accepts connections on the open ports until the future is dropped.
    pub(super) async fn accept(&self, workers: &ApiWorkerPool) -> Infallible {
        let api = self.api.accept(&self.api_socket, workers);
        let metrics = accept_if_open(&self.metrics, &self.metrics_port, workers);
        let kmip = accept_if_open(&self.kmip, &self.kmip_port, workers);
        tokio::select! {
            never = api.instrument(job_span("api-listener")) => never,
            never = metrics.instrument(job_span("metrics-listener")) => never,
            never = kmip.instrument(job_span("kmip-listener")) => never,
        }
    }

    /// Applies the differences between two configurations, also to open connections. Changes nothing if it fails.
    pub(super) fn reload(&mut self, old: &Config, new: &Config) -> Result<(), ExitError> {
        OptionalPort::move_all(vec![
            (&mut self.metrics_port, new.metrics.listen.as_deref()),
            (&mut self.kmip_port, new.kmip.listen.as_deref()),
        ])?;

        // Front ends and handlers count their requests and connections, so those with unchanged settings stay.
        if new.api != old.api
            || new.console != old.console
            || EnabledFrontEnds::of(new) != EnabledFrontEnds::of(old)
        {
            self.configure_front_ends(new);
        }
        if new.kmip != old.kmip {
            self.configure_kmip(new);
        }
        self.configure_metrics(new);

        if outdates_connections(old, new) {
            self.drain_signal.close_open_connections();
        }
        Ok(())
    }

    fn configure_front_ends(&mut self, config: &Config) {
        let proxies = &config.api.trusted_proxies;
        self.api.trusted_proxies.clone_from(proxies);
        self.kmip.trusted_proxies.clone_from(proxies);

        let on = EnabledFrontEnds::of(config);
        let sso = OpenIdSignIn::of(&config.console, self.services.clone());
        let console = |transport| front_ends::console(transport, config, sso.clone());
        for (routes, router) in &self.api_routers {
            let api = front_ends::api(
                routes.clone(),
                on,
                self.services.clone(),
                console(ConsoleTlsMode::Tls),
                self.login.clone(),
            );
            router.replace(listen::behind_proxies(api, proxies));
        }

        if let Some((routes, router)) = &self.loopback_console {
            let paths =
                || front_ends::loopback_console(routes.clone(), console(ConsoleTlsMode::Loopback));
            router.replace_with_paths(on.console.then(paths).unwrap_or_default());
        }
    }

    fn configure_metrics(&self, config: &Config) {
        let scrapers = config.metrics.require_client_cert.then(|| self.scrapers.clone());
        self.metrics_router
            .replace_with_paths(listen::metrics::router(self.services.clone(), scrapers));
    }

    fn configure_kmip(&mut self, config: &Config) {
        let routers = self
            .api_routers
            .iter()
            .map(|(routes, _)| front_ends::router(routes.clone(), Vec::new()));
        self.kmip.handlers = listen::kmip::handlers(&config.kmip, &self.services, routers);
    }
}

async fn accept_if_open(
    listener: &Listener,
    port: &OptionalPort,
    workers: &ApiWorkerPool,
) -> Infallible {
    match &port.socket {
        Some(socket) => listener.accept(socket, workers).await,
        None => std::future::pending().await,
    }
}

/// Whether an open connection could keep what `new` takes away: its port, the limits of KMIP, or the address from a PROXY
/// header.
fn outdates_connections(old: &Config, new: &Config) -> bool {
    (old.metrics.listen.is_some() && new.metrics.listen != old.metrics.listen)
        || (old.kmip.listen.is_some() && new.kmip != old.kmip)
        || old.api.trusted_proxies.iter().any(|proxy| !new.api.trusted_proxies.contains(proxy))
}
