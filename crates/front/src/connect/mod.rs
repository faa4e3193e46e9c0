//! Serves every RPC over plain HTTP with JSON, following the Connect protocol: `POST /conclave.v1.Keys/DisableKey`,
//! `content-type: application/json`. Connect clients may also send binary protobuf, as `application/proto`.
//!
//! Each request is translated to gRPC and routed through the same services. Authentication, limits, deadlines,
//! approvals and auditing are therefore identical, and a new RPC needs no code here.

mod body_encoding;
mod error_response;
mod item_limit;
mod parse_errors;

use body_encoding::{BodyEncoding, RpcMessageTypes};
use conclave_formats::limits::MAX_MESSAGE;
use conclave_proto::{OPENAPI, PUBLIC_DESCRIPTORS};
use error_response::ConnectError;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Full};
use prost_reflect::DescriptorPool;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Bytes, StdError};
use tonic::service::Routes;
use tower::Service;

const JSON: HeaderValue = HeaderValue::from_static("application/json");
/// The URL path of the OpenAPI description.
const DESCRIPTION: &str = "/openapi.json";
const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");
/// The Connect request header that holds the caller's timeout in milliseconds.
const TIMEOUT: &str = "connect-timeout-ms";
/// Maximum number of digits in a `grpc-timeout` value.
const TIMEOUT_DIGITS: usize = 8;

/// The client-facing HTTP service: passes gRPC requests through and translates Connect (JSON) requests to gRPC.
#[derive(Clone)]
pub struct HttpFrontend {
    routes: Routes,
    calls: Arc<BTreeMap<String, RpcMessageTypes>>,
}

impl HttpFrontend {
    /// Wraps the given gRPC routes.
    pub fn new(routes: Routes) -> HttpFrontend {
        let pool = DescriptorPool::decode(PUBLIC_DESCRIPTORS);
        let pool = pool.expect("the descriptors were made by this build");
        let services: Vec<_> = pool.services().collect();
        let methods = services.iter().flat_map(|service| service.methods());
        let calls = methods.map(|method| {
            let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
            (path, RpcMessageTypes::of(&method))
        });
        HttpFrontend { routes, calls: Arc::new(calls.collect()) }
    }

    /// Serves a non-gRPC request. Not generic over the body type, so that it is compiled in this crate.
    fn serve(
        self,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        async move { Ok(self.answer(request).await.unwrap_or_else(ConnectError::into_http)) }
            .boxed()
    }

    async fn answer(mut self, request: Request<Body>) -> Result<Response<Body>, ConnectError> {
        let calls = self.calls.clone();
        let path = request.uri().path();
        if path == DESCRIPTION {
            return described(request.method());
        }
        let form = calls.get(path).ok_or_else(|| ConnectError::unknown(path, calls.keys()))?;
        if request.method() != Method::POST {
            return Err(ConnectError::method(request.method(), "POST"));
        }
        let codec = codec_of(request.headers()).ok_or_else(ConnectError::content_type)?;
        if request.headers().get(CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity") {
            return Err(ConnectError::encoding());
        }
        let (mut parts, body) = request.into_parts();
        let body = body.collect().await.map_err(ConnectError::from)?.to_bytes();
        if body.len() > MAX_MESSAGE {
            return Err(ConnectError::too_large(body.len()));
        }
        let message = form.read(codec, &body)?;
        drop(body);
        as_grpc(&mut parts.headers)?;
        let request = Request::from_parts(parts, Body::new(Full::new(message)));
        let Ok(response) = self.routes.call(request).await;
        let (mut parts, body) = response.into_parts();
        refuse_failure(&parts.headers)?;
        let answered = body.collect().await.map_err(ConnectError::from)?;
        refuse_failure(answered.trailers().unwrap_or(&HeaderMap::new()))?;
        let body = form.write(codec, &answered.to_bytes())?;
        parts.headers.insert(CONTENT_TYPE, codec.into());
        Ok(Response::from_parts(parts, Body::new(Full::new(body))))
    }
}

impl<B> Service<Request<B>> for HttpFrontend
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request<B>>::poll_ready(&mut self.routes, context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        if is_grpc_request(request.headers()) {
            return self.routes.call(request).boxed();
        }
        self.clone().serve(request.map(Body::new))
    }
}

fn described(method: &Method) -> Result<Response<Body>, ConnectError> {
    if ![Method::GET, Method::HEAD].contains(method) {
        return Err(ConnectError::method(method, "GET"));
    }
    let mut response = Response::new(Body::new(Full::from(OPENAPI)));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    Ok(response)
}

/// Returns whether a request is gRPC. Only gRPC bodies consist of length-prefixed messages.
pub fn is_grpc_request(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

fn codec_of(headers: &HeaderMap) -> Option<BodyEncoding> {
    let given = headers.get(CONTENT_TYPE)?.to_str().ok()?.split(';').next()?.trim();
    BodyEncoding::ALL.into_iter().find(|codec| given.eq_ignore_ascii_case(codec.content_type()))
}

/// Converts Connect headers to gRPC headers. Credential, instance and similar headers have the same names in both.
fn as_grpc(headers: &mut HeaderMap) -> Result<(), ConnectError> {
    headers.remove(CONTENT_LENGTH);
    headers.remove(TRANSFER_ENCODING);
    headers.insert(CONTENT_TYPE, GRPC);
    if let Some(timeout) = headers.remove(TIMEOUT) {
        let is_number = |text: &&str| {
            let digits = 1..=TIMEOUT_DIGITS;
            digits.contains(&text.len()) && text.bytes().all(|letter| letter.is_ascii_digit())
        };
        let timeout = timeout.to_str().ok().filter(is_number).ok_or_else(ConnectError::timeout)?;
        let timeout = HeaderValue::try_from(format!("{timeout}m"));
        headers.insert("grpc-timeout", timeout.map_err(|_| ConnectError::timeout())?);
    }
    Ok(())
}

fn refuse_failure(headers: &HeaderMap) -> Result<(), ConnectError> {
    let failed = Status::from_header_map(headers).filter(|status| status.code() != tonic::Code::Ok);
    failed.map_or(Ok(()), |status| Err(status.into()))
}

#[cfg(test)]
mod tests;
