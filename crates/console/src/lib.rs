//! The web console: pages for people, at `/console`. `docs/console.md` shows them.
//!
//! It is a front end: what a page shows and does are calls of `conclave.v1`, made as the caller, in this process. So roles,
//! limits, approvals and records are those of every other call. Nothing is kept here: a session is a token of the cluster, so
//! it is good on every node.

mod answer;
mod assets;
mod frame;
mod pages;
mod session;
mod show;
mod trouble;
mod visit;

use answer::Answer;
use conclave_core::seams::{Clock, Entropy};
use conclave_proto::Services;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Limited};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::{Bytes, StdError};
use tower::Service;
use trouble::Trouble;
use visit::Visit;

/// Bytes of a form: the longest has a description and a few names.
const FORM_BYTES: usize = 64 * 1024;

/// How browsers reach the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// As everybody reaches a node.
    Tls,
    /// On the same machine, without TLS: for development.
    Loopback,
}

/// Serves the console, and hands everything else on.
#[derive(Clone)]
pub struct Console<S> {
    services: S,
    transport: Transport,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl<S> Console<S> {
    /// In front of these services.
    pub fn new(
        services: S,
        transport: Transport,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Console<S> {
        Console { services, transport, clock, entropy }
    }
}

impl Console<Services> {
    /// Not generic, so that it is compiled in this crate.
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
            Err(_) => return Answer::too_long().into_http(),
        };
        let mut visit = Visit::new(self, parts, &body);
        let answered = pages::answer(&visit).await;
        // What could not be done is said on the page with the form.
        let answered = match answered {
            Err(Trouble::Refused(refused)) if visit.is_change() => {
                visit.refused(refused.clone());
                let page = pages::answer(&visit).await;
                let page = page.map(|page| page.with_status(refused.status));
                page.map_err(|_| Trouble::Refused(refused))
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
            return async { Ok(Answer::go(visit::ROOT.to_owned()).into_http()) }.boxed();
        }
        let is_ours =
            path.strip_prefix(visit::ROOT).is_some_and(|it| it.is_empty() || it.starts_with('/'));
        // What says that it is gRPC is counted as such while it arrives.
        let kind = request.headers().get(CONTENT_TYPE).map_or(&[][..], HeaderValue::as_bytes);
        if is_ours && !kind.starts_with(b"application/grpc") {
            let Console { services, transport, clock, entropy } = self.clone();
            let services = Services::new(services);
            return Console { services, transport, clock, entropy }.serve(request);
        }
        self.services.call(request).boxed()
    }
}

/// Somebody has typed the address of a node into a browser.
fn is_browser_at_root(request: &Request<Body>) -> bool {
    let accepts = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
    request.method() == Method::GET
        && request.uri().path() == "/"
        && accepts.is_some_and(|accepts| accepts.contains("text/html"))
}
