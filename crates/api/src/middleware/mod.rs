//! Middleware around every gRPC service. Adds the applied index to each response, converts tonic's own errors to the
//! Conclave error format, and authenticates callers for services that do not do so themselves.

use conclave_formats::Reason;
use conclave_formats::limits::MAX_MESSAGE;
use conclave_service::error::ApiError;
use conclave_service::request::barrier_batcher::ReadBarrierBatcher;
use conclave_service::request::call_context::{CallContext, INDEX};
use conclave_service::request::node_context::NodeContext;
use http::{HeaderValue, Request, Response};
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tower::Service;

/// The name of the gRPC reflection call in audit records.
pub(crate) const REFLECTION_CALL: &str = "ServerReflectionInfo";

/// Wraps a gRPC service to authenticate callers, normalize tonic's errors and add the applied index header.
#[derive(Clone)]
pub struct GrpcMiddleware<S> {
    inner: S,
    ctx: Arc<NodeContext>,
    rounds: Arc<ReadBarrierBatcher>,
    admission: AuthRequirement,
}

/// Which callers the middleware passes on to the wrapped service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthRequirement {
    /// All callers: the service checks credentials itself where needed.
    Open,
    /// Only callers with a valid credential, whatever their roles.
    Authenticated,
}

impl<S> GrpcMiddleware<S> {
    pub(crate) fn new(
        inner: S,
        ctx: Arc<NodeContext>,
        rounds: &Arc<ReadBarrierBatcher>,
        admission: AuthRequirement,
    ) -> GrpcMiddleware<S> {
        GrpcMiddleware { inner, ctx, rounds: rounds.clone(), admission }
    }
}

impl<S: NamedService> NamedService for GrpcMiddleware<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for GrpcMiddleware<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>
        + Clone
        + Send
        + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, task: &mut TaskContext<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(task)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        request.extensions_mut().insert(self.rounds.clone());
        // Use the instance that was polled ready for this request, and keep the fresh clone for the next.
        let fresh = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, fresh);
        let ctx = self.ctx.clone();
        let shown = self.shown(&request);
        Box::pin(async move {
            let mut response = match admit(&ctx, shown).await {
                Err(error) => Status::from(error).into_http(),
                Ok(()) => inner.call(request).await?,
            };
            if let Some(error) = convert_transport_error(&response) {
                response = Status::from(error).into_http();
            }
            let index = HeaderValue::from(ctx.view.load().index());
            response.headers_mut().insert(INDEX, index);
            Ok(response)
        })
    }
}

impl<S> GrpcMiddleware<S> {
    /// Parses the call metadata if the middleware must authenticate the caller. Runs before the async block, because a
    /// request body cannot be shared across an await.
    fn shown(&self, request: &Request<Body>) -> Option<Result<CallContext, ApiError>> {
        (self.admission == AuthRequirement::Authenticated)
            .then(|| self.ctx.call_of(request.headers(), request.extensions()))
    }
}

async fn admit(
    ctx: &NodeContext,
    shown: Option<Result<CallContext, ApiError>>,
) -> Result<(), ApiError> {
    let Some(call) = shown.transpose()? else { return Ok(()) };
    let admitted = ctx.fresh(&call).await.and_then(|point| point.authenticate(&call));
    admitted.map(drop).inspect_err(|error| ctx.audit_refusal(&call, REFLECTION_CALL, error))
}

/// Converts an error that tonic produced before the handler ran into an `ApiError`. Such errors are recognized by their
/// lack of status details, which Conclave's errors always have.
fn convert_transport_error(response: &Response<Body>) -> Option<ApiError> {
    let status = Status::from_header_map(response.headers())?;
    if !status.details().is_empty() {
        return None;
    }
    match status.code() {
        Code::OutOfRange | Code::ResourceExhausted => Some(too_large(status.message())),
        Code::InvalidArgument => Some(ApiError::field("items", status.message())),
        Code::Internal => Some(ApiError::field(
            "message",
            "the body is not a valid protobuf request for this method; see the .proto files",
        )),
        _ => None,
    }
}

fn too_large(message: &str) -> ApiError {
    // tonic reports the service's size limit only in the message string, so parse it from there.
    let limit = message.split_once("limit is: ").and_then(|(_, rest)| rest.split(' ').next());
    let limit = limit.map_or_else(|| MAX_MESSAGE.to_string(), str::to_owned);
    let message = format!("the message is too large ({message})");
    let next = "send less at once; encrypt larger data as a stream under a data key";
    ApiError::new(Reason::TooLarge, message, next).with("limit", limit)
}

#[cfg(test)]
mod tests;
