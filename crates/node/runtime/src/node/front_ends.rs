//! Assembles the HTTP front ends of a node.

use crate::listen::health_probes::HealthProbes;
use crate::listen::login_settings::LoginSettingsEndpoint;
use crate::process::clock_and_entropy::{SystemClock, SystemEntropy};
use conclave_api::PublicJwksEndpoint;
use conclave_aws_kms::AwsKms;
use conclave_config::Config;
use conclave_console::{Console, ConsoleTlsMode, SingleSignOn};
use conclave_core::ports::platform::random_uuid;
use conclave_front::{Connect, Disabled, FrontEnd, Router};
use conclave_key_protect::KeyProtect;
use conclave_proto::dispatch::Routes;
use conclave_service::health::readiness::NotReady;
use conclave_service::node::Services;
use conclave_transit::{NodeHealth, NodeHealthProbe, Transit};
use std::sync::Arc;

/// Which front ends are enabled.
#[derive(Clone, Copy, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "one switch for each front end")]
pub(super) struct EnabledFrontEnds {
    pub(super) console: bool,
    pub(super) key_protect: bool,
    pub(super) transit: bool,
    pub(super) aws_kms: bool,
    pub(super) json: bool,
}

impl EnabledFrontEnds {
    pub(super) fn of(config: &Config) -> Self {
        Self {
            console: config.console.enabled,
            key_protect: config.key_protect.enabled,
            transit: config.transit.enabled,
            aws_kms: config.aws_kms.enabled,
            json: config.json.enabled,
        }
    }
}

/// Returns the router of the API listener. The first front end that matches a request serves it.
pub(super) fn api(
    routes: Routes,
    on: EnabledFrontEnds,
    services: Services,
    console: Console,
    login: LoginSettingsEndpoint,
) -> Router {
    let switch = |is_on, setting, front_end: Box<dyn FrontEnd>| -> Box<dyn FrontEnd> {
        if is_on { front_end } else { Box::new(Disabled { front_end, setting }) }
    };
    let key_protect = KeyProtect::new(Arc::new(SystemClock));
    let transit = Transit::new(Arc::new(SystemClock), health_probe(services.clone()));
    let front_ends = vec![
        Box::new(PublicJwksEndpoint(services.clone())) as Box<dyn FrontEnd>,
        Box::new(HealthProbes(services)),
        Box::new(login),
        switch(on.console, "console.enabled", Box::new(console)),
        switch(on.key_protect, "key_protect.enabled", Box::new(key_protect)),
        switch(on.transit, "transit.enabled", Box::new(transit)),
        switch(on.aws_kms, "aws_kms.enabled", Box::new(AwsKms::new(Arc::new(SystemClock)))),
        switch(on.json, "json.enabled", Box::<Connect>::default()),
    ];
    router(routes, front_ends)
}

/// Returns the console's paths for the loopback listener, where a browser needs no TLS certificate.
pub(super) fn loopback_console(routes: Routes, console: Console) -> axum::Router {
    let router = router(routes, vec![Box::new(console)]);
    let paths = ["/console", "/console/", "/console/{*page}"].into_iter();
    paths.fold(axum::Router::new(), |it, path| it.route_service(path, router.clone()))
}

fn health_probe(services: Services) -> NodeHealthProbe {
    Box::new(move || {
        let services = services.clone();
        Box::pin(async move {
            match services.readiness().await {
                Ok(()) => NodeHealth::Ready,
                Err(NotReady::NotInitialized) => NodeHealth::NotInitialized,
                Err(NotReady::Sealed) => NodeHealth::Sealed,
                Err(_) => NodeHealth::Unavailable,
            }
        })
    })
}

pub(super) fn console(
    transport: ConsoleTlsMode,
    config: &Config,
    sso: Option<Arc<dyn SingleSignOn>>,
) -> Console {
    let console = Console::new(transport, Arc::new(SystemClock));
    console.with_single_sign_on(sso).with_url(config.console.url.as_deref())
}

pub(super) fn router(routes: Routes, front_ends: Vec<Box<dyn FrontEnd>>) -> Router {
    Router::new(routes, front_ends, || random_uuid(&SystemEntropy))
}
