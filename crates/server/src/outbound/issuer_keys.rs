//! Fetches a JWT issuer's public keys using OpenID Connect Discovery.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use conclave_service::request::validate::is_safe_url;
use http::header::ACCEPT;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use rustls::ClientConfig;
use serde::Deserialize;

use super::{http_client, system_tls, with_causes};

/// The maximum size of an HTTP response, in bytes. Key sets are typically a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The fields that Conclave reads from an issuer's OpenID Connect discovery document.
#[derive(Deserialize)]
struct OidcDiscoveryDocument {
    issuer: String,
    jwks_uri: String,
}

/// Fetches the JSON Web Key Set of the issuer with this URL. The caller must apply a timeout.
pub fn fetch(issuer: String) -> Pin<Box<dyn Future<Output = Result<String, String>> + Send>> {
    Box::pin(async move {
        let tls = system_tls().await?;
        let about = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let answer = get(&tls, &about).await?;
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
        get(&tls, &found.jwks_uri).await
    })
}

/// Fetches a URL and returns the body as a string.
async fn get(tls: &ClientConfig, url: &str) -> Result<String, String> {
    let failed = |why: String| format!("{url}: {why}");
    let request = Request::get(url).header(ACCEPT, "application/json, */*").body(Full::default());
    let request = request.map_err(|error| failed(error.to_string()))?;
    let answer = http_client::send(request, tls.clone(), Arc::new(http_client::dial)).await;
    let answer = answer.map_err(failed)?;
    if answer.status() != StatusCode::OK {
        return Err(format!("{url} returned HTTP {}", answer.status()));
    }
    let body = Limited::new(answer.into_body(), MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(|error| failed(with_causes(&*error)))?.to_bytes();
    String::from_utf8(body.to_vec()).map_err(|error| failed(error.to_string()))
}
