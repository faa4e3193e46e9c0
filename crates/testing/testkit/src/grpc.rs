//! A fake node for tests of clients: real TLS and gRPC around the services that a test supplies.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::service::{InterceptorLayer, Routes};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Server, ServerTlsConfig};
use tonic::{Code, Request, Response, Status};
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_types::{ErrorDetails, StatusExt};

/// The loopback address with a port that the system chooses.
pub const FREE_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));

/// The result of a gRPC handler.
pub type RpcResult<T> = Result<Response<T>, Status>;

/// A gRPC server on its own thread. Dropping it breaks its connections.
pub struct FakeServer {
    addr: SocketAddr,
    health: IndexHealth,
    received: Arc<Mutex<Vec<MetadataMap>>>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl FakeServer {
    /// Serves `services` and the health service at `addr`.
    pub fn start(addr: SocketAddr, tls: ServerTlsConfig, services: Routes) -> FakeServer {
        let listener = TcpListener::bind(addr).unwrap();
        listener.set_nonblocking(true).unwrap();
        let addr = listener.local_addr().unwrap();

        let health = IndexHealth::default();
        let received = Arc::new(Mutex::new(Vec::new()));
        let recorder = Arc::clone(&received);
        let record = move |request: Request<()>| {
            recorder.lock().unwrap().push(request.metadata().clone());
            Ok::<_, Status>(request)
        };
        let server = Server::builder()
            .tls_config(tls)
            .unwrap()
            .layer(InterceptorLayer::new(record))
            .add_routes(services.add_service(HealthServer::new(health.clone())));

        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async move {
                let listener = tokio::net::TcpListener::from_std(listener).unwrap();
                tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
                stopped.await.ok();
            });
        });
        FakeServer { addr, health, received, running: Some((stop, thread)) }
    }

    /// Returns the address at which the server listens.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Makes health checks report this log index. They fail while it is zero, as it is at first.
    pub fn set_index(&self, index: u64) {
        self.health.0.store(index, Ordering::SeqCst);
    }

    /// Returns the header `name` of each request since the last call of this method, including health checks.
    pub fn take_headers(&self, name: &str) -> Vec<Option<String>> {
        let value = |headers: MetadataMap| Some(headers.get(name)?.to_str().unwrap().to_owned());
        self.received.lock().unwrap().drain(..).map(value).collect()
    }

    /// Stops the server and breaks all of its connections, as if its process had exited.
    pub fn kill(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            stop.send(()).ok();
            thread.join().ok();
        }
    }
}

impl Drop for FakeServer {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns an error in the form that a node gives it, with `facts` as its metadata.
pub fn refuse(code: Code, reason: &str, facts: &[(&str, &str)]) -> Status {
    let facts: HashMap<String, String> =
        facts.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let details = ErrorDetails::with_error_info(reason, "conclave", facts);
    Status::with_error_details(code, format!("refused: {reason}"), details)
}

/// Returns a response that reports the log index of the node.
pub fn with_index<T>(message: T, index: u64) -> Response<T> {
    let mut response = Response::new(message);
    response.metadata_mut().insert("x-conclave-index", index.into());
    response
}

/// Fails a call that the fake does not support.
pub fn not_faked<T>() -> RpcResult<T> {
    Err(Status::unimplemented("not part of this fake"))
}

/// The health service, from which a client learns the log index before its first change.
#[derive(Clone, Default)]
struct IndexHealth(Arc<AtomicU64>);

#[tonic::async_trait]
impl Health for IndexHealth {
    async fn check(&self, _: Request<HealthCheckRequest>) -> RpcResult<HealthCheckResponse> {
        match self.0.load(Ordering::SeqCst) {
            0 => not_faked(),
            index => Ok(with_index(HealthCheckResponse::default(), index)),
        }
    }

    type WatchStream = BoxStream<HealthCheckResponse>;

    async fn watch(&self, _: Request<HealthCheckRequest>) -> RpcResult<Self::WatchStream> {
        not_faked()
    }
}
