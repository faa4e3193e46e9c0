//! IBM Key Protect's REST API, for unmodified Key Protect clients. `docs/key-protect.md` lists the differences.
//!
//! This is a stateless front end: each request becomes in-process `conclave.v1` calls with the client's credentials, so
//! Conclave's authentication, roles, limits, approvals and auditing apply.

mod caller;
mod error;
mod key_actions;
mod key_json;
mod keys;
mod list;
mod login;
mod policies;
mod request;
mod response;
mod subresources;

use conclave_core::ports::platform::{Clock, Entropy};
use conclave_formats::limits::MAX_MESSAGE;
use conclave_proto::Services;
use error::RestError;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Limited};
use request::RestRequest;
use response::RestResponse;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::{Bytes, StdError};
use tower::Service;
use tower::util::BoxCloneSyncService;

/// The request header that selects the instance.
const INSTANCE: &str = "bluemix-instance";

/// A middleware that serves Key Protect API requests and passes all others to the inner service.
#[derive(Clone)]
pub struct KeyProtect<S> {
    services: S,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl<S> KeyProtect<S> {
    /// Creates a Key Protect front end that wraps the API `services`.
    pub fn new(services: S, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> KeyProtect<S> {
        KeyProtect { services, clock, entropy }
    }
}

impl KeyProtect<Services> {
    /// Serves one Key Protect request. Not generic, so that it is compiled in this crate.
    fn serve(
        self,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        self.answer(request).map(Ok).boxed()
    }

    async fn answer(self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let correlation = request::correlation(&parts.headers);
        let about = about(&parts.method, parts.uri.path());
        match self.answered(parts, body).await {
            Ok(answer) => answer.into_http(correlation),
            Err(refused) => refused.into_http(about, correlation),
        }
    }

    async fn answered(self, mut parts: Parts, body: Body) -> Result<RestResponse, RestError> {
        login::unpack(&mut parts.headers);
        if !parts.headers.contains_key(INSTANCE) && !login::PATHS.contains(&parts.uri.path()) {
            return Err(RestError::header(
                "Bluemix-Instance",
                "say which instance: its id or name",
            ));
        }
        let body = Limited::new(body, MAX_MESSAGE).collect().await?.to_bytes();
        route(&RestRequest::read(self, parts, body)).await
    }
}

impl<S, B> Service<Request<B>> for KeyProtect<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send>,
    S: Clone + Send + Sync + 'static,
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.services.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let request = request.map(Body::new);
        let path = request.uri().path();
        // Requests with a gRPC content type are metered as gRPC while they arrive, so never treat them as REST.
        let kind = request.headers().get(CONTENT_TYPE).map_or(&[][..], HeaderValue::as_bytes);
        let is_ours = path.starts_with("/api/v2/") || login::PATHS.contains(&path);
        if is_ours && !kind.starts_with(b"application/grpc") {
            let KeyProtect { services, clock, entropy } = self.clone();
            let services = BoxCloneSyncService::new(services);
            return KeyProtect { services, clock, entropy }.serve(request);
        }
        self.services.call(request).boxed()
    }
}

/// Dispatches a request to its handler by method and path.
async fn route(asked: &RestRequest) -> Result<RestResponse, RestError> {
    let path: Vec<&str> = asked.path.iter().map(String::as_str).collect();
    let method = asked.method.as_str();
    // If the request names a key ring, a key in any other ring is reported as not found.
    if let ["keys", key, ..] = path[..]
        && key != "registrations"
        && let Some(ring) = asked.ring()
    {
        match asked.key(key).await {
            Ok(found) if found.ring == ring => {}
            Ok(_) => return Err(RestError::no_key()),
            // A caller with only the purge permission cannot read the key, so tolerate a failed read.
            Err(_) if path.last() == Some(&"purge") => {}
            Err(refused) => return Err(refused),
        }
    }
    match (method, &path[..]) {
        ("POST", ["identity" | "oidc", "token"]) => login::login(asked).await,
        ("HEAD", ["keys"]) => keys::count(asked).await,
        ("GET", ["keys"]) => keys::list(asked).await,
        ("POST", ["keys"]) => keys::create(asked, false).await,
        ("POST", ["keys_with_policy_overrides"]) => keys::create(asked, true).await,
        ("GET", ["keys", "registrations"]) => subresources::registrations(asked, None).await,
        ("GET", ["keys", key]) => keys::get(asked, key).await,
        ("GET", ["keys", key, "metadata"]) => keys::metadata(asked, key).await,
        ("PATCH", ["keys", key]) => keys::change(asked, key).await,
        ("DELETE", ["keys", key]) => keys::delete(asked, key).await,
        ("DELETE", ["keys", key, "purge"]) => keys::purge(asked, key).await,
        ("POST", ["keys", key, "restore"]) => keys::restore(asked, key).await,
        ("GET", ["keys", key, "versions"]) => keys::versions(asked, key).await,
        ("POST", ["keys", key, "actions", action]) => key_actions::act(asked, key, action).await,
        // The legacy form of the action endpoints, with the action in the query string.
        ("POST", ["keys", key]) => match asked.query("action").unwrap_or_default() {
            "restore" => keys::restore(asked, key).await,
            action => key_actions::act(asked, key, action).await,
        },
        ("GET", ["keys", key, "policies"]) => policies::of_key(asked, key).await,
        ("PUT", ["keys", key, "policies"]) => policies::set_for_key(asked, key).await,
        ("GET", ["keys", key, "registrations"]) => {
            subresources::registrations(asked, Some(key)).await
        }
        ("POST", ["keys", key, "aliases", alias]) => {
            subresources::add_alias(asked, key, alias).await
        }
        ("DELETE", ["keys", key, "aliases", alias]) => {
            subresources::remove_alias(asked, key, alias).await
        }
        ("GET", ["instance", "policies"]) => policies::of_instance(asked).await,
        ("PUT", ["instance", "policies"]) => policies::set_for_instance(asked).await,
        ("GET", ["key_rings"]) => subresources::rings(asked).await,
        ("POST", ["key_rings", ring]) => subresources::add_ring(asked, ring).await,
        ("DELETE", ["key_rings", ring]) => subresources::remove_ring(asked, ring).await,
        ("POST", ["import_token"]) => subresources::make_import_token(asked).await,
        ("GET", ["import_token"]) => subresources::import_token(asked).await,
        (_, ["kmip_adapters", ..]) => Err(RestError::absent("KMIP adapters")),
        (_, ["instance", "allowed_ip_port"]) => {
            Err(RestError::absent("a port for allowed addresses"))
        }
        _ => Err(RestError::no_such_path(method)),
    }
}

/// Returns the summary that starts an error message, such as "Key could not be deleted".
fn about(method: &Method, path: &str) -> &'static str {
    let is_key = path.contains("/keys");
    match method.as_str() {
        "POST" if path.contains("/actions/") => "Action could not be performed on key",
        "POST" | "PUT" if is_key => "Key could not be created or changed",
        "DELETE" if path.ends_with("/purge") => "Key could not be purged",
        "DELETE" if is_key => "Key could not be deleted",
        _ if is_key => "Key could not be retrieved",
        _ => "The request could not be carried out",
    }
}
