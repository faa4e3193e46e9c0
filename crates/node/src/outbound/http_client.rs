//! Sends HTTP requests, directly or through a proxy.

use std::sync::Arc;

use futures::future::BoxFuture;
use http::header::{PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderMap, HeaderValue, Request, Response, Uri};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tower::{ServiceExt, service_fn};

use super::OutboundError;
use super::forward_proxy::proxy_for;

const AGENT: HeaderValue =
    HeaderValue::from_static(concat!("conclave/", env!("CARGO_PKG_VERSION")));

/// The future of a TCP connection over which to send a request.
pub type Connecting = BoxFuture<'static, Result<TokioIo<TcpStream>, OutboundError>>;

/// Opens the connection for a URL; usually [`dial`].
pub type Dialer = Arc<dyn Fn(Uri) -> Connecting + Send + Sync>;

/// Connects to the host of `url`, or opens a tunnel to it.
pub fn dial(url: Uri) -> Connecting {
    Box::pin(async move {
        let mut direct = HttpConnector::new();
        direct.enforce_http(false);
        let Some(proxy) = proxy_for(&url) else {
            return direct
                .oneshot(url)
                .await
                .map_err(|error| OutboundError::Transport(error.into()));
        };

        // The URI no longer has the user name and password.
        let address = Box::new(proxy.uri().clone());
        if proxy.uri().scheme_str() != Some("http") {
            return Err(OutboundError::UnsupportedProxy(address));
        }

        let mut headers = HeaderMap::from_iter([(USER_AGENT, AGENT)]);
        headers.extend(proxy.basic_auth().map(|value| (PROXY_AUTHORIZATION, value.clone())));
        let tunnel = Tunnel::new(proxy.uri().clone(), direct).with_headers(headers);
        tunnel
            .oneshot(url)
            .await
            .map_err(|error| OutboundError::Proxy { proxy: address, cause: error.into() })
    })
}

/// Sends one request on a new connection, which `dial` opens. Redirects are not followed, as they could lead anywhere.
pub async fn send(
    mut request: Request<Full<Bytes>>,
    tls: ClientConfig,
    dial: Dialer,
) -> Result<Response<Incoming>, OutboundError> {
    request.headers_mut().insert(USER_AGENT, AGENT);
    let connector =
        HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1();
    let connector = connector.wrap_connector(service_fn(move |url| dial(url)));
    let client = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
    Ok(client.request(request).await?)
}
