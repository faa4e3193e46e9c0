//! IBM Key Protect's REST interface, for its clients as they are. `docs/key-protect.md` says what is different.
//!
//! It is a front end: a request becomes calls of `conclave.v1`, made as the caller, in this process. So credentials,
//! roles, limits, approvals and records are those of Conclave, and nothing is kept here.

mod answer;
mod asked;
mod caller;
mod keys;
mod list;
mod login;
mod places;
mod policies;
mod refused;
mod show;
mod use_keys;

use answer::Answer;
use asked::Asked;
use conclave_core::seams::{Clock, Entropy};
use conclave_formats::limits::MAX_MESSAGE;
use conclave_proto::Services;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Limited};
use refused::Refused;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::{Bytes, StdError};
use tower::Service;
use tower::util::BoxCloneSyncService;

/// Where a client says of which instance it speaks.
const INSTANCE: &str = "bluemix-instance";

/// Answers what is asked in the way of Key Protect, and hands everything else on.
#[derive(Clone)]
pub struct KeyProtect<S> {
    services: S,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl<S> KeyProtect<S> {
    /// In front of these services.
    pub fn new(services: S, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> KeyProtect<S> {
        KeyProtect { services, clock, entropy }
    }
}

impl KeyProtect<Services> {
    /// Not generic, so that it is compiled in this crate.
    fn serve(
        self,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        self.answer(request).map(Ok).boxed()
    }

    async fn answer(self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let correlation = asked::correlation(&parts.headers);
        let about = about(&parts.method, parts.uri.path());
        match self.answered(parts, body).await {
            Ok(answer) => answer.into_http(correlation),
            Err(refused) => refused.into_http(about, correlation),
        }
    }

    async fn answered(self, mut parts: Parts, body: Body) -> Result<Answer, Refused> {
        login::unpack(&mut parts.headers);
        if !parts.headers.contains_key(INSTANCE) && !login::PATHS.contains(&parts.uri.path()) {
            return Err(Refused::header("Bluemix-Instance", "say which instance: its id or name"));
        }
        let body = Limited::new(body, MAX_MESSAGE).collect().await?.to_bytes();
        route(&Asked::read(self, parts, body)).await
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
        // What says that it is gRPC is counted as such while it arrives.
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

/// One line for each thing that can be asked.
async fn route(asked: &Asked) -> Result<Answer, Refused> {
    let path: Vec<&str> = asked.path.iter().map(String::as_str).collect();
    let method = asked.method.as_str();
    // A key in another ring than the caller speaks of is not there.
    if let ["keys", key, ..] = path[..]
        && key != "registrations"
        && let Some(ring) = asked.ring()
    {
        match asked.key(key).await {
            Ok(found) if found.ring == ring => {}
            Ok(_) => return Err(Refused::no_key()),
            // Whoever may only purge cannot see it.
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
        ("GET", ["keys", "registrations"]) => places::registrations(asked, None).await,
        ("GET", ["keys", key]) => keys::get(asked, key).await,
        ("GET", ["keys", key, "metadata"]) => keys::metadata(asked, key).await,
        ("PATCH", ["keys", key]) => keys::change(asked, key).await,
        ("DELETE", ["keys", key]) => keys::delete(asked, key).await,
        ("DELETE", ["keys", key, "purge"]) => keys::purge(asked, key).await,
        ("POST", ["keys", key, "restore"]) => keys::restore(asked, key).await,
        ("GET", ["keys", key, "versions"]) => keys::versions(asked, key).await,
        ("POST", ["keys", key, "actions", action]) => use_keys::act(asked, key, action).await,
        // The older form of the same.
        ("POST", ["keys", key]) => match asked.query("action").unwrap_or_default() {
            "restore" => keys::restore(asked, key).await,
            action => use_keys::act(asked, key, action).await,
        },
        ("GET", ["keys", key, "policies"]) => policies::of_key(asked, key).await,
        ("PUT", ["keys", key, "policies"]) => policies::set_for_key(asked, key).await,
        ("GET", ["keys", key, "registrations"]) => places::registrations(asked, Some(key)).await,
        ("POST", ["keys", key, "aliases", alias]) => places::add_alias(asked, key, alias).await,
        ("DELETE", ["keys", key, "aliases", alias]) => {
            places::remove_alias(asked, key, alias).await
        }
        ("GET", ["instance", "policies"]) => policies::of_instance(asked).await,
        ("PUT", ["instance", "policies"]) => policies::set_for_instance(asked).await,
        ("GET", ["key_rings"]) => places::rings(asked).await,
        ("POST", ["key_rings", ring]) => places::add_ring(asked, ring).await,
        ("DELETE", ["key_rings", ring]) => places::remove_ring(asked, ring).await,
        ("POST", ["import_token"]) => places::make_import_token(asked).await,
        ("GET", ["import_token"]) => places::import_token(asked).await,
        (_, ["kmip_adapters", ..]) => Err(Refused::absent("KMIP adapters")),
        (_, ["instance", "allowed_ip_port"]) => {
            Err(Refused::absent("a port for allowed addresses"))
        }
        _ => Err(Refused::no_such_path(method)),
    }
}

/// What a refusal says first.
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
