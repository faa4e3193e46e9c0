//! The calls of the public API, as the `.proto` files list them.

use prost::Message;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic::codegen::http::Uri;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{Bytes, StdError};
use tonic::{Request, Response};

use crate::codec::{self, Untyped};

/// A call.
pub trait Rpc {
    /// What the caller sends.
    type Request: Message + Default + Clone + 'static;
    /// What it gets.
    type Answer: Message + Default + 'static;
    /// The HTTP path.
    const PATH: &'static str;
    /// What it may change.
    const EFFECT: Effect;
}

/// What a call may change: `idempotency_level` of its method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing: it may run any number of times.
    None,
    /// Something, once under its request id, however often it is sent.
    Change,
    /// Something, each time it is sent.
    Once,
}

/// The request of a change.
pub trait Change: Message + Clone {
    /// The id under which it runs once.
    fn request_id(&mut self) -> &mut String;

    /// The id, and the bytes of everything else. Equal changes give equal bytes.
    fn take_apart(&self) -> (String, Vec<u8>) {
        let mut rest = self.clone();
        let id = std::mem::take(rest.request_id());
        (id, rest.encode_to_vec())
    }
}

/// Sends a call and waits for its answer.
///
/// # Errors
/// What the server or the connection says.
pub async fn unary<R, T>(
    connection: T,
    origin: Uri,
    request: Request<R::Request>,
) -> Result<Response<R::Answer>, tonic::Status>
where
    R: Rpc,
    T: GrpcService<Body>,
    T::ResponseBody: http_body::Body<Data = Bytes> + Send + 'static,
    <T::ResponseBody as http_body::Body>::Error: Into<StdError> + Send,
{
    let request = request.map(|message| Bytes::from(message.encode_to_vec()));
    let (metadata, answer, extensions) =
        unary_encoded(connection, origin, R::PATH, request).await?.into_parts();
    Ok(Response::from_parts(metadata, codec::decode(answer)?, extensions))
}

/// Sends an encoded request to `path` and waits for the encoded answer.
///
/// # Errors
/// What the server or the connection says.
pub async fn unary_encoded<T>(
    connection: T,
    origin: Uri,
    path: &'static str,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, tonic::Status>
where
    T: GrpcService<Body>,
    T::ResponseBody: http_body::Body<Data = Bytes> + Send + 'static,
    <T::ResponseBody as http_body::Body>::Error: Into<StdError> + Send,
{
    // The node that answers sees all secrets anyway: it needs no limit, and a page of a list may be long.
    let mut client = Grpc::with_origin(connection, origin).max_decoding_message_size(usize::MAX);
    client.ready().await.map_err(|error| {
        let error: StdError = error.into();
        tonic::Status::unknown(format!("the connection is not ready: {error}"))
    })?;
    client.unary(request, PathAndQuery::from_static(path), Untyped::new()).await
}

include!("../generated/calls.rs");

/// For servers of tests that answer some calls of a service: the type in the server hands each call to the method of
/// that name which the type inside it has, and refuses the others as unimplemented. So a new call asks nothing of
/// them.
#[macro_export]
macro_rules! served_in_part {
    (
        $service:ident for $server:ident($inner:ident);
        $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*
    ) => {
        const _: () = {
            #[allow(dead_code, reason = "a method of the type itself comes before the one here")]
            trait Missing {
                $(
                    async fn $method(
                        &self,
                        _: tonic::Request<$crate::v1::$request>,
                    ) -> Result<tonic::Response<$crate::v1::$answer>, tonic::Status> {
                        Err(tonic::Status::unimplemented("not part of this server"))
                    }
                )*
            }

            impl Missing for $inner {}

            #[tonic::async_trait]
            impl $service for $server {
                $(
                    async fn $method(
                        &self,
                        request: tonic::Request<$crate::v1::$request>,
                    ) -> Result<tonic::Response<$crate::v1::$answer>, tonic::Status> {
                        self.0.$method(request).await
                    }
                )*
            }
        };
    };
}
