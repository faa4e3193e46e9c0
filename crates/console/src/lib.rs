//! The web console, served at `/console` and described in `docs/console.md`.
//!
//! The console is a front end: each page makes in-process `conclave.v1` calls with the user's credentials, so the usual
//! roles, limits, approvals and auditing apply. It stores no state: a session is a cluster token, which is valid on
//! every node.

mod assets;
mod display;
mod error;
mod layout;
mod pages;
mod request;
mod response;
mod session;

use conclave_core::ports::platform::{Clock, Entropy};
use conclave_proto::Services;
use error::ConsoleError;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Limited};
use request::ConsoleRequest;
use response::ConsoleResponse;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::{Bytes, StdError};
use tower::Service;

/// Maximum size of a form body in bytes. The largest form has a description and a few names.
const FORM_BYTES: usize = 64 * 1024;

/// How browsers reach the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleTransport {
    /// Over TLS, like all other API traffic.
    Tls,
    /// On the same machine, without TLS: for development.
    Loopback,
}

/// A middleware that serves the web console and passes all other requests to the inner service.
#[derive(Clone)]
pub struct Console<S> {
    services: S,
    transport: ConsoleTransport,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl<S> Console<S> {
    /// Creates a console that wraps the API `services`.
    pub fn new(
        services: S,
        transport: ConsoleTransport,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Console<S> {
        Console { services, transport, clock, entropy }
    }
}

impl Console<Services> {
    /// Serves one console request. Not generic, so that it is compiled in this crate.
    fn serve(
        self,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        self.answer(request).map(Ok).boxed()
    }

    async fn answer(self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        if let Some(asset) = assets::find(&parts) {
            return asset;
        }
        let body = match Limited::new(body, FORM_BYTES).collect().await {
            Ok(body) => body.to_bytes(),
            Err(_) => return ConsoleResponse::too_long().into_http(),
        };
        let mut visit = ConsoleRequest::new(self, parts, &body);
        let answered = pages::answer(&visit).await;
        // If a form submission is rejected, show the form's page again with the error.
        let answered = match answered {
            Err(ConsoleError::Refused(refused)) if visit.is_change() => {
                visit.refused(refused.clone());
                let page = pages::answer(&visit).await;
                let page = page.map(|page| page.with_status(refused.status));
                page.map_err(|_| ConsoleError::Refused(refused))
            }
            answered => answered,
        };
        match answered {
            Ok(answer) => answer.into_http(),
            Err(trouble) => trouble.into_answer(&visit).await.into_http(),
        }
    }
}

impl<S, B> Service<Request<B>> for Console<S>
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
        if is_browser_at_root(&request) {
            return async { Ok(ConsoleResponse::go(request::ROOT.to_owned()).into_http()) }.boxed();
        }
        let is_ours =
            path.strip_prefix(request::ROOT).is_some_and(|it| it.is_empty() || it.starts_with('/'));
        // Requests with a gRPC content type are metered as gRPC while they arrive, so never treat them as forms.
        let kind = request.headers().get(CONTENT_TYPE).map_or(&[][..], HeaderValue::as_bytes);
        if is_ours && !kind.starts_with(b"application/grpc") {
            let Console { services, transport, clock, entropy } = self.clone();
            let services = Services::new(services);
            return Console { services, transport, clock, entropy }.serve(request);
        }
        self.services.call(request).boxed()
    }
}

/// Whether the request is a browser navigating to `/`, which is redirected to the console.
fn is_browser_at_root(request: &Request<Body>) -> bool {
    let accepts = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
    request.method() == Method::GET
        && request.uri().path() == "/"
        && accepts.is_some_and(|accepts| accepts.contains("text/html"))
}
