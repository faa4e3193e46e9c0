//! Outbound HTTP(S), TCP and TLS connections. Also fetches a JWT issuer's public keys using OpenID Connect Discovery.

use hyper_rustls::builderstates::WantsProtocols2;
use std::error::Error;
use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use conclave_service::request::validate::is_safe_url;
use http::{StatusCode, Uri};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::{Body, Bytes};
use hyper_rustls::{ConfigBuilderExt, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::ServerName;
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The maximum size of an HTTP response, in bytes. Key sets are typically a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// An HTTP(S) client with request body type `B`.
pub type HttpsClient<B> = Client<HttpsConnector<HttpConnector>, B>;

/// The fields that Conclave reads from an issuer's OpenID Connect discovery document.
#[derive(Deserialize)]
struct OidcDiscoveryDocument {
    issuer: String,
    jwks_uri: String,
}

/// Fetches the JSON Web Key Set of the issuer with this URL. The caller must apply a timeout.
pub fn keys(issuer: String) -> Pin<Box<dyn Future<Output = Result<String, String>> + Send>> {
    Box::pin(async move {
        let client = https().await?;
        let about = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let answer = get(&client, &about).await?;
        let found: OidcDiscoveryDocument =
            serde_json::from_str(&answer).map_err(|error| format!("{about}: {error}"))?;
        if found.issuer != issuer {
            return Err(format!("{about} names a different issuer, {:?}", found.issuer));
        }
        // Plain HTTP is only allowed on loopback, and a remote issuer must not direct the node to a local service.
        let is_here = issuer.starts_with("http://");
        if !is_safe_url(&found.jwks_uri) || found.jwks_uri.starts_with("http://") && !is_here {
            return Err(format!(
                "{about} has jwks_uri {:?}, which is not an https URL",
                found.jwks_uri
            ));
        }
        get(&client, &found.jwks_uri).await
    })
}

/// Builds an HTTP(S) client that trusts the system's root CAs as of this call. Only a new client sees changed CAs.
pub async fn https<B>() -> Result<HttpsClient<B>, String>
where
    B: Body + Send,
    B::Data: Send,
{
    // Loading the system's root certificates is blocking file I/O.
    let connector = connector_builder().await?.build();
    Ok(Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector))
}

/// Fetches a URL and returns the body as a string. Redirects are not followed, as they could lead anywhere.
async fn get(client: &HttpsClient<Empty<Bytes>>, url: &str) -> Result<String, String> {
    let failed = |error: &(dyn Error + 'static)| format!("{url}: {}", with_causes(error));
    let uri: Uri = url.parse().map_err(|error: http::uri::InvalidUri| failed(&error))?;
    let answer = client.get(uri).await.map_err(|error| failed(&error))?;
    if answer.status() != StatusCode::OK {
        return Err(format!("{url} returned HTTP {}", answer.status()));
    }
    let body = Limited::new(answer.into_body(), MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(|error| failed(&*error))?.to_bytes();
    String::from_utf8(body.to_vec()).map_err(|error| failed(&error))
}

/// An outbound byte stream, with or without TLS.
pub trait OutboundStream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> OutboundStream for T {}

/// Connects to `host:port`. With `is_tls`, verifies the server against the system's root CAs.
pub async fn connect(address: &str, is_tls: bool) -> io::Result<Box<dyn OutboundStream>> {
    let stream = TcpStream::connect(address).await?;
    if !is_tls {
        return Ok(Box::new(stream));
    }
    let config = ClientConfig::builder().with_native_roots()?.with_no_client_auth();
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let host = ServerName::try_from(host).map_err(io::Error::other)?;
    let stream = TlsConnector::from(Arc::new(config)).connect(host, stream).await?;
    Ok(Box::new(stream))
}

/// Formats an error followed by its chain of sources.
pub fn with_causes(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// Starts a connector for HTTP/1 and HTTPS that trusts the certificate authorities of this machine.
pub async fn connector_builder() -> Result<HttpsConnectorBuilder<WantsProtocols2>, String> {
    let load = || HttpsConnectorBuilder::new().with_provider_and_native_roots(default_provider());
    // Loading the authorities reads files.
    let builder = tokio::task::spawn_blocking(load).await.map_err(|error| error.to_string())?;
    let builder =
        builder.map_err(|error| format!("cannot load the system's trusted CAs: {error}"))?;
    Ok(builder.https_or_http().enable_http1())
}
