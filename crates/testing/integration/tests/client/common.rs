//! Scripted fake nodes behind real TLS. Each follows a list of responses and records the requests it receives.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use conclave_client::{Client, ClientBuilder};
use conclave_proto::{served_in_part, v1};
use conclave_testkit::grpc::{FREE_PORT, FakeServer, RpcResult, refuse, with_index};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tokio::sync::watch;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tonic::transport::{Certificate, Identity, ServerTlsConfig};
use tonic::{Code, Request, Status};
use v1::keys_server::{Keys, KeysServer};
use v1::operator_server::{Operator, OperatorServer};

/// A scripted node's reaction to one call.
#[derive(Debug, Clone)]
pub enum Step {
    /// Responds successfully, reporting this log index.
    Answer(u64),
    /// Rejects the call with this gRPC code and reason.
    Refuse(Code, &'static str),
    /// Rejects the call with `REQUEST_TOO_OLD` (the client's index is stale), reporting this log index.
    TooOld(u64),
    /// Accepts the call and never responds.
    Hang,
}

/// A request that a scripted node received.
#[derive(Debug, Clone)]
pub struct Seen {
    pub request_id: String,
    pub metadata: MetadataMap,
}

#[derive(Clone, Default)]
pub struct Script {
    steps: Arc<Mutex<VecDeque<Step>>>,
    seen: watch::Sender<Vec<Seen>>,
}

impl Script {
    async fn play(&self, request_id: String, metadata: MetadataMap) -> Result<u64, Status> {
        self.seen.send_modify(|seen| seen.push(Seen { request_id, metadata }));
        let step = self.steps.lock().unwrap().pop_front();
        match step.expect("a call that the script does not expect") {
            Step::Answer(index) => Ok(index),
            Step::Refuse(code, reason) => Err(refuse(code, reason, &[])),
            Step::TooOld(index) => {
                let mut status = refuse(Code::FailedPrecondition, "REQUEST_TOO_OLD", &[]);
                status.metadata_mut().insert("x-conclave-index", index.into());
                Err(status)
            }
            Step::Hang => std::future::pending().await,
        }
    }

    pub fn seen(&self) -> Vec<Seen> {
        self.seen.borrow().clone()
    }

    /// Waits for the first call.
    pub async fn called(&self) {
        self.seen.subscribe().wait_for(|seen| !seen.is_empty()).await.unwrap();
    }
}

/// A scripted node running on its own thread. Dropping it breaks its connections.
pub struct Node {
    pub addr: SocketAddr,
    pub script: Script,
    pub server: FakeServer,
}

impl Node {
    pub fn start(pki: &Pki, steps: &[Step]) -> Node {
        Node::start_at(pki, steps, FREE_PORT)
    }

    pub fn start_at(pki: &Pki, steps: &[Step], addr: SocketAddr) -> Node {
        let script = Script::default();
        script.steps.lock().unwrap().extend(steps.iter().cloned());

        let tls = ServerTlsConfig::new()
            .identity(Identity::from_pem(&pki.node_cert, &pki.node_key))
            .client_ca_root(Certificate::from_pem(&pki.ca_cert))
            .client_auth_optional(true);
        let services = Routes::new(KeysServer::new(ScriptedService(script.clone())))
            .add_service(OperatorServer::new(ScriptedService(script.clone())));
        let server = FakeServer::start(addr, tls, services);
        Node { addr: server.addr(), script, server }
    }
}

/// A test PKI: a CA, a node certificate for 127.0.0.1, and a client certificate.
pub struct Pki {
    pub dir: tempfile::TempDir,
    ca_cert: String,
    node_cert: String,
    node_key: String,
}

impl Pki {
    pub fn new() -> Pki {
        let dir = tempfile::tempdir().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "test authority");
        let key = KeyPair::generate().unwrap();
        let ca_cert = params.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(params, key);
        let leaf = |name: &str| {
            let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
            let key = KeyPair::generate().unwrap();
            (params.signed_by(&key, &issuer).unwrap().pem(), key.serialize_pem())
        };
        let (node_cert, node_key) = leaf("127.0.0.1");
        let (client_cert, client_key) = leaf("client");
        let pki = Pki { dir, ca_cert, node_cert, node_key };
        std::fs::write(pki.path("ca.pem"), &pki.ca_cert).unwrap();
        std::fs::write(pki.path("client.pem"), client_cert).unwrap();
        std::fs::write(pki.path("client.key"), client_key).unwrap();
        pki
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn write(&self, name: &str, content: &str) -> PathBuf {
        let path: &Path = &self.path(name);
        std::fs::write(path, content).unwrap();
        path.to_owned()
    }

    pub fn node_identity(&self) -> (&str, &str) {
        (&self.node_cert, &self.node_key)
    }

    pub fn client(&self, addrs: &[SocketAddr], timeout: Duration) -> ClientBuilder {
        Client::builder()
            .addrs(addrs.iter().map(SocketAddr::to_string))
            .ca_cert(self.path("ca.pem"))
            .timeout(timeout)
    }
}

/// An address at which nothing listens.
pub fn closed_addr() -> SocketAddr {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

/// Implements the gRPC services by delegating to a [`Script`].
struct ScriptedService(Script);

conclave_proto::keys_calls! { served_in_part Keys for ScriptedService(Script) }
conclave_proto::operator_calls! { served_in_part Operator for ScriptedService(Script) }

impl Script {
    async fn create_key(&self, r: Request<v1::CreateKeyRequest>) -> RpcResult<v1::KeyAnswer> {
        let metadata = r.metadata().clone();
        let log_index = self.play(r.into_inner().request_id, metadata).await?;
        Ok(with_index(v1::KeyAnswer { log_index, ..Default::default() }, log_index))
    }
    async fn get_key(&self, r: Request<v1::GetKeyRequest>) -> RpcResult<v1::KeyAnswer> {
        let log_index = self.play(String::new(), r.metadata().clone()).await?;
        Ok(with_index(v1::KeyAnswer { log_index, ..Default::default() }, log_index))
    }

    async fn init(&self, r: Request<v1::InitRequest>) -> RpcResult<v1::InitAnswer> {
        let log_index = self.play(String::new(), r.metadata().clone()).await?;
        Ok(with_index(v1::InitAnswer { log_index, ..Default::default() }, log_index))
    }
}
