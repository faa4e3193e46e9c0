//! A macro that generates gRPC handlers. Each parses the call metadata, runs the RPC and audits any refusal.

use conclave_formats::metadata::REASON_RECORDED;
use tonic::metadata::MetadataValue;
use tonic::{Response, Status};

/// Implements a `conclave.v1` service, whose RPCs `conclave_proto` lists, by delegating to the methods of the same name
/// on `$holder`. They take the call and the request, by reference (`get_ref`) or by value (`into_inner`).
macro_rules! handlers {
    (
        $service:ident for $holder:ident, $take:ident;
        $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*
    ) => {
        conclave_proto::dispatch! { $service for $holder; $($method($request) -> $answer: $rpc;)* }

        #[tonic::async_trait]
        impl $service for $holder {
            $(
                async fn $method(
                    &self,
                    request: tonic::Request<conclave_proto::v1::$request>,
                ) -> Result<tonic::Response<conclave_proto::v1::$answer>, tonic::Status> {
                    let mut call = self.ctx.call(&request).inspect_err(|error| {
                        self.ctx.audit_early_refusal(request.extensions(), stringify!($rpc), error);
                    })?;
                    let effect = <conclave_proto::rpc::$rpc as conclave_proto::rpc::Rpc>::EFFECT;
                    let is_read_only = effect == conclave_proto::rpc::Effect::None;
                    call.takes_turns = is_read_only;
                    let answer = $holder::$method(self, &mut call, request.$take()).await;
                    self.ctx.audit_call(&call, stringify!($rpc), is_read_only, answer.as_ref().err());
                    let answer = answer.map_err(|error| self.ctx.with_advice_values(&call, error));
                    let mut response = answer.map(tonic::Response::new).map_err(tonic::Status::from);
                    if call.is_reason_recorded() {
                        $crate::handler_macro::confirm_reason(&mut response);
                    }
                    response
                }
            )*
        }
    };
}

pub(crate) use handlers;

/// Tells the client that the audit log has its reason.
pub(crate) fn confirm_reason<T>(response: &mut Result<Response<T>, Status>) {
    let metadata = match response {
        Ok(response) => response.metadata_mut(),
        Err(status) => status.metadata_mut(),
    };
    metadata.insert(REASON_RECORDED, MetadataValue::from_static("true"));
}
