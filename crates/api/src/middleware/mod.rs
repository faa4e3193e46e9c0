//! Middleware around every gRPC service. Adds the applied index to each response, and converts the errors of the transport
//! to the Conclave error format.

use conclave_formats::Reason;
use conclave_formats::limits::MAX_MESSAGE;
use conclave_proto::dispatch::{Route, RouteFuture, too_many_items};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::INDEX;
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::worker_queues::WorkerQueues;
use futures::FutureExt;
use http::{HeaderName, HeaderValue, Request, Response};
use std::convert::Infallible;
use std::sync::Arc;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tower::Service;

/// Wraps a gRPC service to normalize the errors of its transport and add the applied index header.
pub struct GrpcMiddleware<S> {
    inner: S,
    ctx: Arc<NodeContext>,
    queues: Arc<WorkerQueues>,
}

impl<S> GrpcMiddleware<S> {
    pub(crate) fn new(inner: S, ctx: &Arc<NodeContext>, queues: &Arc<WorkerQueues>) -> Self {
        Self { inner, ctx: ctx.clone(), queues: queues.clone() }
    }
}

impl<S: NamedService> NamedService for GrpcMiddleware<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Route> Route for GrpcMiddleware<S> {
    fn serve(&self, mut request: Request<Body>) -> RouteFuture {
        request.extensions_mut().insert(self.queues.clone());
        finish(self.ctx.clone(), self.inner.serve(request))
    }
}

fn finish(ctx: Arc<NodeContext>, response: RouteFuture) -> RouteFuture {
    Box::pin(response.map(move |Ok(mut response)| {
        if let Some(error) = convert_transport_error(&response) {
            response = Status::from(error).into_http();
        }

        let index = HeaderValue::from(ctx.view.load().index());
        response.headers_mut().insert(const { HeaderName::from_static(INDEX) }, index);
        Ok(response)
    }))
}

/// A service that tonic has generated. Those are always ready.
pub(crate) struct Generated<S>(pub(crate) S);

impl<S: NamedService> NamedService for Generated<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Route for Generated<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future = RouteFuture>,
    S: NamedService + Clone + Send + Sync + 'static,
{
    fn serve(&self, request: Request<Body>) -> RouteFuture {
        self.0.clone().call(request)
    }
}

/// Converts an error that the transport produced before the handler ran into an `ApiError`. Such errors are recognized by their
/// lack of status details, which Conclave's errors always have.
fn convert_transport_error(response: &Response<Body>) -> Option<ApiError> {
    let status = Status::from_header_map(response.headers())?;
    if !status.details().is_empty() {
        return None;
    }
    match status.code() {
        Code::OutOfRange | Code::ResourceExhausted => Some(too_large(status.message())),
        Code::InvalidArgument => {
            let field = if status.message() == too_many_items() { "items" } else { "message" };
            Some(ApiError::field(field, status.message()))
        }
        Code::Internal => Some(ApiError::field(
            "message",
            "the body is not a valid protobuf request for this method; see the .proto files",
        )),
        _ => None,
    }
}

fn too_large(message: &str) -> ApiError {
    // The transport reports the service's size limit only in the message string, so parse it from there.
    let limit = message.split_once("limit is: ").and_then(|(_, rest)| rest.split(' ').next());
    let limit = limit.map_or_else(|| MAX_MESSAGE.to_string(), str::to_owned);
    let message = format!("the message is too large ({message})");
    let next = "send less at once; encrypt larger data as a stream under a data key";
    ApiError::new(Reason::TooLarge, message, next).with("limit", limit)
}

#[cfg(test)]
mod tests;
