//! The standard gRPC health service. Reports `SERVING` while this node is ready. It needs no credential, and evaluates
//! readiness afresh for each response.

use conclave_service::health::ClusterHealth;
use conclave_service::limits::HEALTH_POLL_INTERVAL;
use futures::stream::{self, BoxStream, StreamExt};
use std::sync::Arc;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// The service names that a health check accepts. The empty name means the whole node.
const KNOWN_SERVICES: [&str; 5] =
    ["", "conclave.v1.Keys", "conclave.v1.Crypto", "conclave.v1.Access", "conclave.v1.Operator"];
/// The service that always reports `SERVING`, because it is needed to unseal a sealed node.
const ALWAYS_SERVING: &str = "conclave.v1.Operator";

/// Implements the standard gRPC health service. See `grpc/health/v1/health.proto`.
pub struct HealthService(pub(crate) Arc<ClusterHealth>);

#[tonic::async_trait]
impl Health for HealthService {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = request.into_inner().service;
        match serving(&self.0, &service).await {
            ServingStatus::ServiceUnknown => Err(Status::not_found(format!(
                "unknown service {service:?}; the services are {}",
                KNOWN_SERVICES[1..].join(", ")
            ))),
            status => Ok(Response::new(response(status))),
        }
    }

    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let service = request.into_inner().service;
        Ok(Response::new(changes(self.0.clone(), service)))
    }
}

/// Returns a stream that yields the current serving status and then every change to it.
fn changes(
    watch: Arc<ClusterHealth>,
    service: String,
) -> BoxStream<'static, Result<HealthCheckResponse, Status>> {
    stream::unfold(None, move |last: Option<ServingStatus>| {
        let (watch, service) = (watch.clone(), service.clone());
        async move {
            loop {
                let status = serving(&watch, &service).await;
                if last != Some(status) {
                    return Some((Ok(response(status)), Some(status)));
                }
                tokio::time::sleep(HEALTH_POLL_INTERVAL).await;
            }
        }
    })
    .boxed()
}

async fn serving(watch: &ClusterHealth, service: &str) -> ServingStatus {
    if !KNOWN_SERVICES.contains(&service) {
        return ServingStatus::ServiceUnknown;
    }
    if service == ALWAYS_SERVING || watch.readiness().await.is_ok() {
        return ServingStatus::Serving;
    }
    ServingStatus::NotServing
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

#[cfg(test)]
mod tests;
