//! gRPC reflection. Its tables take megabytes and are rarely needed, so all workers share one copy from the first call on.

use std::sync::{Arc, LazyLock};

use conclave_proto::PUBLIC_DESCRIPTORS;
use conclave_proto::dispatch::{Route, RouteFuture, Routes};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::node_context::NodeContext;
use http::Request;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic_reflection::pb::v1::server_reflection_server::SERVICE_NAME;

use crate::middleware::Generated;

/// The name of the gRPC reflection call in audit records.
pub(crate) const REFLECTION_CALL: &str = "ServerReflectionInfo";

static SHARED: LazyLock<Routes> = LazyLock::new(|| {
    let service = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(PUBLIC_DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1();
    Routes::default().with(Generated(service.expect("the descriptors were made by this build")))
});

/// Serves reflection to callers with a valid credential, whatever their roles.
pub(crate) struct Reflection(pub(crate) Arc<NodeContext>);

impl NamedService for Reflection {
    const NAME: &'static str = SERVICE_NAME;
}

impl Route for Reflection {
    fn serve(&self, request: Request<Body>) -> RouteFuture {
        let ctx = self.0.clone();
        let call = ctx.call_of(request.headers(), request.extensions());

        Box::pin(async move {
            match admit(&ctx, call).await {
                Ok(()) => SHARED.serve(request).await,
                Err(error) => Ok(Status::from(error).into_http()),
            }
        })
    }
}

async fn admit(ctx: &NodeContext, call: Result<CallContext, ApiError>) -> Result<(), ApiError> {
    let call = call?;
    let admitted = ctx.fresh(&call).await.and_then(|point| point.authenticate(&call));
    admitted.map(drop).inspect_err(|error| ctx.audit_refusal(&call, REFLECTION_CALL, error))
}
