//! The errors of requests to an OpenID provider.

use super::OutboundError;
use http::StatusCode;
use tower::BoxError;

/// Why discovery, fetching keys or redeeming an authorization code failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenIdError {
    #[error("{url}: {cause}")]
    Unreachable { url: String, cause: OutboundError },
    #[error("the provider did not respond in time")]
    Timeout,
    #[error("{url} returned HTTP {status}")]
    Status { url: String, status: StatusCode },
    #[error("{url}: {cause}")]
    Malformed { url: String, cause: BoxError },
    #[error("{url} names a different issuer, {issuer:?}")]
    OtherIssuer { url: String, issuer: String },
    #[error("{issuer} has {field} {url:?}, which is not an https URL")]
    InsecureUrl { issuer: String, field: &'static str, url: String },
    #[error("console.sso_client_secret_file: {0}")]
    ClientSecret(BoxError),
    #[error("{0}")]
    InvalidTokenRequest(http::Error),
    #[error("{url} returned HTTP {status} and no ID token: {code:.100}")]
    NoIdToken { url: String, status: StatusCode, code: String },
}
