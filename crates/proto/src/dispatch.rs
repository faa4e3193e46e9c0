//! A gRPC server for unary calls that is compiled once.
//!
//! The generated `*Server` types instantiate tonic's framing, decoding and response code for each call, which is a
//! quarter of the compile time of a node's services. [`Server`] runs that code over bytes, and only the decoding of
//! the request and the encoding of the answer are specific to a call. Handlers implement the generated service traits
//! either way.

use crate::codec::{self, OutgoingMessage, UntypedCodec};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codec::EncodeBuf;
use tonic::codegen::{BoxFuture, Bytes};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::{Request, Response, Status};

/// The maximum number of items in one list or map of a request, such as the operations in a batch. A decoded item takes
/// up to 40 times its encoded size, so items are counted before a request is decoded.
pub const MAX_ITEMS: usize = 1_000;
/// An upper bound on the number of a request's fields other than list and map items.
const OTHER_FIELDS: usize = 64;

/// The handlers of one service. Implemented by [`dispatch!`](crate::dispatch!).
pub trait Handlers: Send + Sync + Sized + 'static {
    /// The full name of the service.
    const NAME: &'static str;

    /// Returns the handler of the RPC at this HTTP path.
    fn find(path: &str) -> Option<Handler<Self>>;
}

/// A function that decodes one RPC's request and handles it.
pub type Handler<H> = fn(Arc<H>, Request<Bytes>) -> HandlerFuture;

/// The future that a handler returns.
pub type HandlerFuture = BoxFuture<Response<ErasedResponse>, Status>;

/// A type-erased response message.
pub struct ErasedResponse(Box<dyn Encode>);

/// A gRPC service that dispatches unary calls to the handlers `H`.
pub struct Server<H> {
    handlers: Arc<H>,
    max_request_bytes: usize,
}

impl<H> Server<H> {
    /// Creates a service for `handlers` that rejects requests longer than `max_request_bytes` with `OUT_OF_RANGE`.
    pub fn new(handlers: H, max_request_bytes: usize) -> Self {
        Server { handlers: Arc::new(handlers), max_request_bytes }
    }
}

impl<H> Clone for Server<H> {
    fn clone(&self) -> Self {
        Server { handlers: self.handlers.clone(), max_request_bytes: self.max_request_bytes }
    }
}

impl<H: Handlers> NamedService for Server<H> {
    const NAME: &'static str = H::NAME;
}

impl<H: Handlers> tower::Service<http::Request<Body>> for Server<H> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let Some(handler) = H::find(request.uri().path()) else {
            return Box::pin(std::future::ready(Ok(Status::unimplemented("").into_http())));
        };
        let handlers = self.handlers.clone();
        let call = BoundHandler(Box::new(move |request| handler(handlers.clone(), request)));
        serve(call, request, self.max_request_bytes)
    }
}

/// A handler bound to the service instance that it runs on.
struct BoundHandler(Box<dyn Fn(Request<Bytes>) -> HandlerFuture + Send>);

impl UnaryService<Bytes> for BoundHandler {
    type Response = ErasedResponse;
    type Future = HandlerFuture;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        (self.0)(request)
    }
}

fn serve(
    call: BoundHandler,
    request: http::Request<Body>,
    max_request_bytes: usize,
) -> BoxFuture<http::Response<Body>, Infallible> {
    Box::pin(async move {
        let mut grpc = Grpc::new(UntypedCodec::new()).max_decoding_message_size(max_request_bytes);
        Ok(grpc.unary(call, request).await)
    })
}

/// Decodes the message of a request. For [`dispatch!`](crate::dispatch!).
///
/// # Errors
/// `INVALID_ARGUMENT` if it has far more than [`MAX_ITEMS`] items; otherwise see [`codec::decode`].
pub fn typed<M: Message + Default>(request: Request<Bytes>) -> Result<Request<M>, Status> {
    let (metadata, extensions, message) = request.into_parts();
    check_items(&message)?;
    Ok(Request::from_parts(metadata, extensions, codec::decode(message)?))
}

/// Rejects a message with too many top-level fields. That suffices, because no request has a nested list.
fn check_items(mut message: &[u8]) -> Result<(), Status> {
    const MOST: usize = MAX_ITEMS + OTHER_FIELDS;
    // A field takes at least two bytes.
    if message.len() <= 2 * MOST {
        return Ok(());
    }
    for _ in 0..=MOST {
        let skipped = decode_key(&mut message)
            .and_then(|(tag, kind)| skip_field(kind, tag, &mut message, DecodeContext::default()));
        if skipped.is_err() {
            // This is the end of the message, or an error that decoding reports.
            return Ok(());
        }
    }
    Err(Status::invalid_argument(too_many_items()))
}

/// Returns the error message for a request with more than [`MAX_ITEMS`] items.
pub fn too_many_items() -> String {
    format!("a list in the request has too many items; the limit is {MAX_ITEMS}")
}

/// Erases the type of a response message. For [`dispatch!`](crate::dispatch!).
pub fn untyped<M: Message + 'static>(response: Response<M>) -> Response<ErasedResponse> {
    response.map(|message| ErasedResponse(Box::new(message)))
}

/// [`Message::encode`] for trait objects.
trait Encode: Send {
    fn encode_to(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError>;
}

impl<M: Message> Encode for M {
    fn encode_to(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError> {
        self.encode(buffer)
    }
}

impl OutgoingMessage for ErasedResponse {
    fn write(self, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        self.0.encode_to(to).map_err(|error| Status::internal(error.to_string()))
    }
}

/// Implements [`Handlers`] for a type that implements the generated trait of a service:
/// `keys_calls! { dispatch Keys for KeysService }`.
#[macro_export]
macro_rules! dispatch {
    (
        $service:ident for $holder:ident;
        $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*
    ) => {
        impl $crate::dispatch::Handlers for $holder {
            const NAME: &'static str = concat!("conclave.v1.", stringify!($service));

            fn find(path: &str) -> Option<$crate::dispatch::Handler<Self>> {
                match path {
                    $(
                        <$crate::rpc::$rpc as $crate::rpc::Rpc>::PATH => Some(|holder, request| {
                            Box::pin(async move {
                                let request = $crate::dispatch::typed(request)?;
                                let answer = $service::$method(&*holder, request).await?;
                                Ok($crate::dispatch::untyped(answer))
                            })
                        }),
                    )*
                    _ => None,
                }
            }
        }
    };
}
