//! In-process gRPC calls that a front end makes on behalf of its client.

use crate::codec;
use crate::rpc::{self, Rpc};
use http::header::AUTHORIZATION;
use http::{Extensions, HeaderMap, HeaderValue, Request, Response, Uri};
use prost::Message;
use std::convert::Infallible;
use std::fmt;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Bytes};
use tower::Service;
use tower::util::BoxCloneSyncService;

/// A node's gRPC services as one type-erased tower service.
pub type Services = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// An in-process gRPC client that forwards a request's credential, instance and connection info with each call.
#[derive(Clone)]
pub struct InProcessClient {
    services: Services,
    headers: HeaderMap,
    extensions: Extensions,
}

impl fmt::Debug for InProcessClient {
    /// Omits all fields, because the headers contain credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Caller")
    }
}

impl InProcessClient {
    /// Creates a client that adds `headers` and the connection info in `extensions` to every call.
    pub fn new(services: Services, headers: HeaderMap, extensions: Extensions) -> InProcessClient {
        InProcessClient { services, headers, extensions }
    }

    /// Returns a copy that authenticates with `credential`.
    #[must_use]
    pub fn showing(&self, credential: HeaderValue) -> InProcessClient {
        self.with(AUTHORIZATION.as_str(), credential)
    }

    /// Returns a copy with the header `name` set to `value`.
    #[must_use]
    pub fn with(&self, name: &'static str, value: HeaderValue) -> InProcessClient {
        let mut caller = self.clone();
        caller.headers.insert(name, value);
        caller
    }

    /// Calls the RPC `R` in this process.
    ///
    /// # Errors
    /// The status that the service returns.
    pub async fn call<R: Rpc>(&self, request: R::Request) -> Result<R::Answer, Status> {
        codec::decode(self.call_encoded(R::PATH, request.encode_to_vec()).await?)
    }

    /// Returns a boxed future, so that its code is compiled in this crate and not in each front end.
    fn call_encoded(&self, path: &'static str, request: Vec<u8>) -> BoxFuture<Bytes, Status> {
        let (origin, request) = (Uri::from_static("http://localhost"), Bytes::from(request));
        let answer = rpc::unary_encoded(self.clone(), origin, path, tonic::Request::new(request));
        Box::pin(async move { answer.await.map(tonic::Response::into_inner) })
    }
}

impl Service<Request<Body>> for InProcessClient {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = <Services as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.services.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        request.headers_mut().extend(self.headers.clone());
        request.extensions_mut().extend(self.extensions.clone());
        self.services.call(request)
    }
}
