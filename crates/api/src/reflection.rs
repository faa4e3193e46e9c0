//! gRPC reflection. Its tables take megabytes and are rarely needed, so all workers share one copy from the first call on.

use std::convert::Infallible;
use std::sync::LazyLock;
use std::task::{Context, Poll};

use conclave_proto::PUBLIC_DESCRIPTORS;
use http::{Request, Response};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic_reflection::pb::v1::server_reflection_server::SERVICE_NAME;
use tower::Service;

static SHARED: LazyLock<Routes> = LazyLock::new(|| {
    let service = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(PUBLIC_DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1();
    Routes::new(service.expect("the descriptors were made by this build")).prepare()
});

#[derive(Clone)]
pub(crate) struct Reflection;

impl NamedService for Reflection {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<Request<Body>> for Reflection {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = <Routes as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        SHARED.clone().call(request)
    }
}
