//! Calls made in the process that answers them, as whoever asks a front end.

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

/// The services of a node.
pub type Services = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// Brings the credential, the instance and the connection of a request with each call.
#[derive(Clone)]
pub struct Caller {
    services: Services,
    headers: HeaderMap,
    extensions: Extensions,
}

impl fmt::Debug for Caller {
    /// Its headers have credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Caller")
    }
}

impl Caller {
    /// With the headers that each call has, and what the server knows of the connection.
    pub fn new(services: Services, headers: HeaderMap, extensions: Extensions) -> Caller {
        Caller { services, headers, extensions }
    }

    /// The same with another credential.
    #[must_use]
    pub fn showing(&self, credential: HeaderValue) -> Caller {
        self.with(AUTHORIZATION.as_str(), credential)
    }

    /// The same with another header.
    #[must_use]
    pub fn with(&self, name: &'static str, value: HeaderValue) -> Caller {
        let mut caller = self.clone();
        caller.headers.insert(name, value);
        caller
    }

    /// Makes a call.
    ///
    /// # Errors
    /// What the services refuse.
    pub async fn call<R: Rpc>(&self, request: R::Request) -> Result<R::Answer, Status> {
        codec::decode(self.call_encoded(R::PATH, request.encode_to_vec()).await?)
    }

    /// Boxed, so that it is compiled here and not in each front end.
    fn call_encoded(&self, path: &'static str, request: Vec<u8>) -> BoxFuture<Bytes, Status> {
        let (origin, request) = (Uri::from_static("http://localhost"), Bytes::from(request));
        let answer = rpc::unary_encoded(self.clone(), origin, path, tonic::Request::new(request));
        Box::pin(async move { answer.await.map(tonic::Response::into_inner) })
    }
}

impl Service<Request<Body>> for Caller {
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
