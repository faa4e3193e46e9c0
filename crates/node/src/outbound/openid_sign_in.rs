//! The console's single sign-on: OpenID Connect's authorization code flow with PKCE (RFC 7636).
//!
//! No node stores anything. The browser keeps one random secret, which is the code verifier. State and nonce are hashes
//! of it, so any node can finish a sign-in that another has started.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_console::{SingleSignOn, SsoError, SsoResponse, SsoStart};
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::ports::platform::{Clock, Entropy};
use conclave_formats::text::InputText;
use conclave_service::access::client_identity::{PeerIdentity, network_of};
use conclave_service::node::Services;
use conclave_service::request::fair_slots::{FairSlots, Slot, SlotLimits};
use conclave_service::request::token_bucket::RateLimiter;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Request, StatusCode};
use http_body_util::Full;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use zeroize::Zeroizing;

use super::openid_error::OpenIdError;
use super::openid_provider::{DiscoveryDocument, send};
use crate::process::clock_and_entropy::{SystemClock, SystemEntropy};
use crate::tls::sha256;
use conclave_config::ConsoleConfig;

const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
/// Anybody can start or finish a sign-in, so these three bound what that costs the provider.
const DISCOVERY_LIFE: Duration = Duration::from_secs(600);
const FAILED_DISCOVERY_LIFE: Duration = Duration::from_secs(5);
/// One address gets half of the slots, so that it cannot delay the sign-ins from others.
const TOKEN_REQUESTS: SlotLimits = SlotLimits { running: 8, waiting: 64, per_owner: 4 };
/// Anybody can also make a sign-in fail, so these two bound what that costs the log.
const WARNINGS_PER_SECOND: u64 = 1;
const WARNINGS_AT_ONCE: u64 = 10;

/// Signs users in through the issuer that `console.sso_issuer` names.
pub struct OpenIdSignIn {
    issuer: String,
    config: ConsoleConfig,
    services: Services,
    discovered: Mutex<Option<Discovery>>,
    token_requests: FairSlots<Option<IpAddr>>,
    warnings: RateLimiter<()>,
    /// The failures since the last warning.
    unlogged: AtomicU64,
}

struct Discovery {
    url: String,
    expires: Instant,
    result: Result<Arc<DiscoveryDocument>, SsoError>,
}

impl OpenIdSignIn {
    /// Returns `None` if no issuer is configured.
    pub fn of(config: &ConsoleConfig, services: Services) -> Option<Arc<dyn SingleSignOn>> {
        Some(Arc::new(Self {
            issuer: config.sso_issuer.clone()?,
            config: config.clone(),
            services,
            discovered: Mutex::default(),
            token_requests: FairSlots::new(TOKEN_REQUESTS),
            warnings: RateLimiter::new(WARNINGS_PER_SECOND, WARNINGS_AT_ONCE),
            unlogged: AtomicU64::new(0),
        }))
    }

    async fn provider(&self) -> Result<(IssuerRecord, Arc<DiscoveryDocument>), SsoError> {
        let issuer = self.services.issuer(&self.issuer).ok_or(SsoError::UnknownIssuer)?;
        let mut slot = self.discovered.lock().await;
        let known = slot.as_ref().filter(|it| it.url == issuer.url && Instant::now() < it.expires);
        let result = match known {
            Some(known) => known.result.clone(),
            None => {
                let fetched = in_time(DiscoveryDocument::fetch(&issuer.url)).await;
                let result = fetched.map(Arc::new).map_err(|error| self.logged(&error));
                let life = if result.is_ok() { DISCOVERY_LIFE } else { FAILED_DISCOVERY_LIFE };
                let (url, expires) = (issuer.url.clone(), Instant::now() + life);
                slot.insert(Discovery { url, expires, result }).result.clone()
            }
        };
        Ok((issuer, result?))
    }

    async fn client_secret(&self) -> Result<Option<Zeroizing<String>>, OpenIdError> {
        let Some(file) = self.config.sso_client_secret_file.clone() else { return Ok(None) };
        let read = tokio::task::spawn_blocking(move || Ok(InputText::read(&file)?.password()?));
        let secret = read.await.unwrap_or_else(|error| Err(error.into()));
        secret.map(Some).map_err(OpenIdError::ClientSecret)
    }

    /// Exchanges the authorization code for an ID token.
    async fn redeem(
        &self,
        client_id: &str,
        provider: &DiscoveryDocument,
        response: &SsoResponse<'_>,
    ) -> Result<Zeroizing<String>, OpenIdError> {
        let url = provider.checked("token_endpoint", provider.token_endpoint.as_deref())?;
        let mut request =
            Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", response.code),
            ("redirect_uri", response.redirect_uri),
            ("code_verifier", response.secret),
        ];
        let methods = provider.token_endpoint_auth_methods_supported.as_ref();
        let secret = self.client_secret().await?;
        match &secret {
            None => fields.push(("client_id", client_id)),
            Some(secret)
                if methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic")) =>
            {
                request =
                    request.header(AUTHORIZATION, basic_credentials(client_id, secret).as_str());
            }
            Some(secret) => fields.extend([("client_id", client_id), ("client_secret", secret)]),
        }

        let request =
            request.body(Full::from(form(&fields))).map_err(OpenIdError::InvalidTokenRequest)?;
        let (status, body) = send(request)
            .await
            .map_err(|cause| OpenIdError::Unreachable { url: url.to_owned(), cause })?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        match body["id_token"].as_str().filter(|_| status == StatusCode::OK) {
            Some(token) => Ok(Zeroizing::new(token.to_owned())),
            None => {
                let code = body["error"].as_str().unwrap_or_default().to_owned();
                Err(OpenIdError::NoIdToken { url: url.to_owned(), status, code })
            }
        }
    }

    /// Waits for a turn to call the provider, which the addresses of the browsers share.
    async fn token_request_slot(
        &self,
        response: &SsoResponse<'_>,
    ) -> Result<Slot<Option<IpAddr>>, SsoError> {
        let source = response.connection.get::<PeerIdentity>().and_then(|peer| peer.source);
        let slot = self.token_requests.acquire(source.map(|source| network_of(source.ip())));
        timeout(PROVIDER_TIMEOUT, slot).await.ok().flatten().ok_or(SsoError::Busy)
    }

    /// Only the log gets the cause, because the user is not authenticated.
    fn logged(&self, error: &OpenIdError) -> SsoError {
        if self.warnings.count((), SystemClock.elapsed_ms()).is_ok() {
            let unlogged = self.unlogged.swap(0, Ordering::Relaxed);
            tracing::warn!(error = error.to_string(), unlogged, "a single sign-on failed");
        } else {
            self.unlogged.fetch_add(1, Ordering::Relaxed);
        }
        SsoError::Provider
    }
}

impl SingleSignOn for OpenIdSignIn {
    fn issuer(&self) -> &str {
        &self.issuer
    }

    fn start<'a>(&'a self, redirect_uri: &'a str) -> BoxFuture<'a, Result<SsoStart, SsoError>> {
        Box::pin(async move {
            let (issuer, provider) = self.provider().await?;
            let endpoint = provider.authorization_endpoint.as_deref();
            let endpoint = provider.checked("authorization_endpoint", endpoint);
            let endpoint = endpoint.map_err(|error| self.logged(&error))?;
            let mut random = [0; 32];
            SystemEntropy.fill(&mut random);
            let secret = BASE64URL_NOPAD.encode(&random);
            let scope = format!("openid {}", self.config.sso_scopes.as_deref().unwrap_or_default());
            let query = form(&[
                ("response_type", "code"),
                ("client_id", &issuer.audience),
                ("redirect_uri", redirect_uri),
                ("scope", scope.trim()),
                ("state", &hash("state ", &secret)),
                ("nonce", &hash("nonce ", &secret)),
                ("code_challenge", &hash("", &secret)),
                ("code_challenge_method", "S256"),
            ]);
            let separator = if endpoint.contains('?') { '&' } else { '?' };
            Ok(SsoStart { url: format!("{endpoint}{separator}{query}"), secret })
        })
    }

    fn finish<'a>(&'a self, response: SsoResponse<'a>) -> BoxFuture<'a, Result<String, SsoError>> {
        Box::pin(async move {
            if response.state != hash("state ", response.secret) {
                return Err(SsoError::NotStartedHere);
            }
            let (issuer, provider) = self.provider().await?;
            // RFC 9207: the code of another provider must not be sent to this one.
            let is_named = provider.authorization_response_iss_parameter_supported == Some(true)
                || !response.issuer.is_empty();
            if is_named && response.issuer != issuer.url {
                return Err(SsoError::NotStartedHere);
            }
            if response.code.is_empty() {
                return Err(SsoError::Denied);
            }
            let _slot = self.token_request_slot(&response).await?;
            let token = in_time(self.redeem(&issuer.audience, &provider, &response)).await;
            let token = token.map_err(|error| self.logged(&error))?;
            // Signing in verifies the signature, the audience and the times, for whichever issuer the token names.
            let claims = claims_of(&token).unwrap_or_default();
            let has_other_audiences = claims["aud"].as_array().is_some_and(|all| all.len() > 1);
            let needs_party = has_other_audiences || !claims["azp"].is_null();
            let is_for_this_sign_in = claims["iss"] == issuer.url.as_str()
                && claims["nonce"] == hash("nonce ", response.secret).as_str()
                && (!needs_party || claims["azp"] == issuer.audience.as_str());
            is_for_this_sign_in.then(|| token.to_string()).ok_or(SsoError::NotStartedHere)
        })
    }
}

fn hash(purpose: &str, secret: &str) -> String {
    BASE64URL_NOPAD.encode(&sha256(format!("{purpose}{secret}").as_bytes()))
}

fn form(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// RFC 6749 form-encodes both parts before it applies HTTP's Basic scheme.
fn basic_credentials(client_id: &str, secret: &str) -> Zeroizing<String> {
    let encoded = |part: &str| form_urlencoded::byte_serialize(part.as_bytes()).collect::<String>();
    let pair = Zeroizing::new(format!("{}:{}", encoded(client_id), encoded(secret)));
    Zeroizing::new(format!("Basic {}", BASE64.encode(pair.as_bytes())))
}

fn claims_of(token: &str) -> Option<Value> {
    let encoded = token.split('.').nth(1)?.trim_end_matches('=');
    serde_json::from_slice(&BASE64URL_NOPAD.decode(encoded.as_bytes()).ok()?).ok()
}

async fn in_time<T>(
    request: impl Future<Output = Result<T, OpenIdError>>,
) -> Result<T, OpenIdError> {
    timeout(PROVIDER_TIMEOUT, request).await.unwrap_or(Err(OpenIdError::Timeout))
}
