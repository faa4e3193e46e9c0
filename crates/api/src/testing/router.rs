//! Sends HTTP requests through the router of a fake node.

use super::{CallErrors, FakeNode, TestCaller, request_id};
use conclave_front::{FrontEnd, Router};
use http::{Response, request};
use http_body_util::{BodyExt, Full};
use tonic::codegen::Bytes;
use tower::ServiceExt;

impl FakeNode {
    /// Returns a router that serves this node's gRPC services and `front_ends`.
    pub fn router(&self, front_ends: Vec<Box<dyn FrontEnd>>) -> Router {
        let routes = crate::routes(&self.services(), self.journal.clone());
        Router::new(routes, front_ends, || request_id().parse().unwrap())
    }
}

impl TestCaller {
    /// Sends an HTTP request with this client's token, certificate and metadata. The response's headers include its
    /// trailers.
    pub async fn send(
        &self,
        router: &Router,
        request: request::Builder,
        body: impl Into<Bytes>,
    ) -> Response<Bytes> {
        let (metadata, connection, ()) = self.request(()).into_parts();
        let mut request = request.body(Full::new(body.into())).unwrap();
        request.headers_mut().extend(metadata.into_headers());
        *request.extensions_mut() = connection;
        let path = request.uri().path().to_owned();
        let Ok(response) = router.clone().oneshot(request).await;
        let (mut parts, body) = response.into_parts();
        let body = body.collect().await.unwrap();
        parts.headers.extend(body.trailers().cloned().unwrap_or_default());
        let response = Response::from_parts(parts, body.to_bytes());
        CallErrors::check_response(&path, &response);
        response
    }
}
