//! A fake in-memory node behind real TLS, implementing just enough of the API to test the CLI commands.

mod access;
mod crypto;
mod instances;
mod keys;
mod operator;

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use conclave_client::v1;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Identity, Server, ServerTlsConfig};
use tonic::{Code, Request, Response, Status};
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_types::{ErrorDetails, StatusExt};
use v1::access_server::AccessServer;
use v1::crypto_server::CryptoServer;
use v1::instances_server::InstancesServer;
use v1::keys_server::KeysServer;
use v1::operator_server::OperatorServer;

use crate::pki::{self, CertificateSubject};

pub(super) use operator::share;

type RpcResult<T> = Result<Response<T>, Status>;

/// The in-memory state of the fake node.
#[derive(Default)]
pub(super) struct FakeNodeState {
    pub(super) keys: Vec<v1::Key>,
    pub(super) instances: Vec<v1::Instance>,
    pub(super) rings: Vec<v1::KeyRing>,
    pub(super) floor_s: u64,
    pub(super) submitted: Vec<String>,
    pub(super) calls: usize,
    pub(super) principals: u32,
    /// The IDs of the requests that have created a secret.
    pub(super) secret_requests: Vec<String>,
    /// How many of those requests lose their first response.
    pub(super) lost_secrets: usize,
    /// The `x-conclave-instance` header of each call received, in order.
    pub(super) named: Vec<Option<String>>,
}

#[derive(Clone, Default)]
pub(super) struct FakeGrpcNode(Arc<Mutex<FakeNodeState>>);

/// Implements the gRPC services by delegating to a [`FakeGrpcNode`].
struct FakeNodeService(FakeGrpcNode);

impl FakeGrpcNode {
    /// Starts the fake node on a free port, with a CA and a node certificate that are created in `dir`.
    pub(super) async fn serve(dir: &std::path::Path) -> (FakeGrpcNode, SocketAddr) {
        pki::init(dir, "test").unwrap();
        let subject = CertificateSubject::Node { id: 1, hosts: vec!["127.0.0.1".into()] };
        let files = pki::issue(dir, &subject, 1).unwrap();
        let read = |path| std::fs::read(path).unwrap();
        let identity = Identity::from_pem(read(files.cert), read(files.key));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let fake = FakeGrpcNode::default();
        let noted = fake.clone();
        let served = || FakeNodeService(fake.clone());
        let server = Server::builder()
            .tls_config(ServerTlsConfig::new().identity(identity))
            .unwrap()
            .layer(tonic::service::InterceptorLayer::new(move |call| noted.note(call)))
            .add_service(KeysServer::new(served()))
            .add_service(InstancesServer::new(served()))
            .add_service(CryptoServer::new(served()))
            .add_service(OperatorServer::new(served()))
            .add_service(AccessServer::new(served()))
            .add_service(HealthServer::new(fake.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        (fake, addr)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, FakeNodeState> {
        self.0.lock()
    }

    /// Records the instance header of a call.
    fn note(&self, call: Request<()>) -> Result<Request<()>, Status> {
        let name = call.metadata().get("x-conclave-instance");
        self.state().named.push(name.map(|name| name.to_str().unwrap().to_owned()));
        Ok(call)
    }

    /// Creates a secret for a new request ID. A retry gets an empty one.
    fn issue_secret(&self, request_id: String) -> Result<String, Status> {
        let mut state = self.called();
        if state.secret_requests.contains(&request_id) {
            return Ok(String::new());
        }
        state.secret_requests.push(request_id);
        match state.secret_requests.len() {
            number if number <= state.lost_secrets => Err(Status::unavailable("connection reset")),
            number => Ok(format!("secret-{number}")),
        }
    }

    fn called(&self) -> MutexGuard<'_, FakeNodeState> {
        self.count();
        self.state()
    }

    fn count(&self) {
        self.state().calls += 1;
    }
}

/// The log index that the fake node reports in health check responses.
pub(super) const INDEX: u64 = 41;

#[tonic::async_trait]
impl Health for FakeGrpcNode {
    async fn check(&self, _: Request<HealthCheckRequest>) -> RpcResult<HealthCheckResponse> {
        let mut response = Response::new(HealthCheckResponse::default());
        response.metadata_mut().insert("x-conclave-index", INDEX.into());
        Ok(response)
    }

    type WatchStream = tokio_stream::Empty<Result<HealthCheckResponse, Status>>;

    async fn watch(&self, _: Request<HealthCheckRequest>) -> RpcResult<Self::WatchStream> {
        not_faked()
    }
}

fn find<'a>(keys: &'a mut [v1::Key], name: &str) -> Result<&'a mut v1::Key, Status> {
    keys.iter_mut()
        .find(|key| key.id == name || key.aliases.iter().any(|alias| alias == name))
        .ok_or_else(|| refuse(Code::NotFound, "NOT_FOUND", &[]))
}

fn refuse(code: Code, reason: &str, facts: &[(&str, &str)]) -> Status {
    let facts: HashMap<String, String> =
        facts.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let details = ErrorDetails::with_error_info(reason, "conclave", facts);
    Status::with_error_details(code, format!("refused: {reason}"), details)
}

fn not_faked<T>() -> RpcResult<T> {
    Err(Status::unimplemented("not part of this fake"))
}

/// Applies `change` to a deletion policy. In this fake, a preset sets only the name, not the values.
fn changed(present: v1::DeletionPolicy, change: v1::PolicyChange) -> v1::DeletionPolicy {
    let preset = if change.preset.is_empty() { present.preset } else { change.preset };
    v1::DeletionPolicy {
        preset,
        grace_s: change.grace_s.unwrap_or(present.grace_s),
        restore_window_s: change.restore_window_s.unwrap_or(present.restore_window_s),
        purge_floor_s: change.purge_floor_s.unwrap_or(present.purge_floor_s),
        auto_purge_s: change.auto_purge_s.unwrap_or(present.auto_purge_s),
        delete_now: change.delete_now.unwrap_or(present.delete_now),
        restore_to: change.restore_to.unwrap_or(present.restore_to),
        ..present
    }
}
