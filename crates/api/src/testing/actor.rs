//! A test client that calls a node with a token, a certificate or no credential.

use super::call_errors::CallErrors;
use super::cluster::{CLUSTER, FakeCluster};
use super::node::FakeNode;
use crate::access::AccessService;
use crate::approvals::ApprovalsService;
use crate::audit::AuditService;
use crate::bench::BenchService;
use crate::crypto::CryptoService;
use crate::events::EventsService;
use crate::instances::InstancesService;
use crate::keys::KeysService;
use crate::manifests::ManifestsService;
use crate::operator::OperatorService;
use crate::routes::GrpcServiceFactory;
use conclave_formats::names::CertName;
use conclave_proto::v1;
use conclave_proto::v1::access_server::Access;
use conclave_proto::v1::approvals_server::Approvals;
use conclave_proto::v1::audit_server::Audit;
use conclave_proto::v1::bench_server::Bench;
use conclave_proto::v1::crypto_server::Crypto;
use conclave_proto::v1::events_server::Events;
use conclave_proto::v1::instances_server::Instances;
use conclave_proto::v1::keys_server::Keys;
use conclave_proto::v1::manifests_server::Manifests;
use conclave_proto::v1::operator_server::Operator;
use conclave_service::access::client_identity::{CertificateIdentity, PeerIdentity};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::{Request, Status};
use uuid::Uuid;

/// A token lifetime, in seconds, that outlasts the key lifecycles that the tests simulate.
const YEAR_S: u64 = 31_536_000;

/// A new request id.
pub fn request_id() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    Uuid::from_u128(u128::from(NEXT.fetch_add(1, Ordering::SeqCst)) | 1 << 100).to_string()
}

/// A test client with its credentials, connected to one node.
#[derive(Clone)]
pub struct TestCaller {
    /// Keeps the cluster alive, because nodes hold only a weak reference to it.
    _cluster: Arc<FakeCluster>,
    node: Arc<FakeNode>,
    token: Option<String>,
    peer: PeerIdentity,
    /// gRPC metadata that is added to every request.
    pub metadata: Vec<(&'static str, String)>,
}

/// Accessors for a fake node's gRPC services.
impl FakeNode {
    fn keys(&self) -> KeysService {
        GrpcServiceFactory(&self.shared()).keys()
    }

    fn access(&self) -> AccessService {
        GrpcServiceFactory(&self.shared()).access(self.audit_writer())
    }

    fn instances(&self) -> InstancesService {
        GrpcServiceFactory(&self.shared()).instances()
    }

    fn approvals(&self) -> ApprovalsService {
        GrpcServiceFactory(&self.shared()).approvals()
    }

    fn audit(&self) -> AuditService {
        GrpcServiceFactory(&self.shared()).audit()
    }

    fn events(&self) -> EventsService {
        GrpcServiceFactory(&self.shared()).events()
    }

    fn manifests(&self) -> ManifestsService {
        GrpcServiceFactory(&self.shared()).manifests()
    }

    fn operator(&self) -> OperatorService {
        GrpcServiceFactory(&self.shared()).operator()
    }

    fn crypto(&self) -> CryptoService {
        GrpcServiceFactory(&self.shared()).crypto(self.audit_writer())
    }

    fn bench(&self) -> BenchService {
        BenchService(self.crypto())
    }
}

/// Generates one `TestCaller` method per RPC, which takes the request and returns the response or error status.
macro_rules! calls {
    ($service:ident; $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*) => {
        impl TestCaller {
            $(
                pub async fn $method(
                    &self,
                    message: v1::$request,
                ) -> Result<v1::$answer, Status> {
                    let answer = self.node.$service().$method(self.request(message)).await;
                    answer.map(tonic::Response::into_inner).inspect_err(|status| CallErrors::check_status(stringify!($rpc), status))
                }
            )*
        }
    };
}

conclave_proto::keys_calls! { calls keys }
conclave_proto::instances_calls! { calls instances }
conclave_proto::crypto_calls! { calls crypto }
conclave_proto::operator_calls! { calls operator }
conclave_proto::access_calls! { calls access }
conclave_proto::approvals_calls! { calls approvals }
conclave_proto::audit_calls! { calls audit }
conclave_proto::events_calls! { calls events }
conclave_proto::manifests_calls! { calls manifests }
conclave_proto::bench_calls! { calls bench }

impl TestCaller {
    /// Creates a client without a credential.
    pub fn nobody(node: &Arc<FakeNode>) -> TestCaller {
        let (token, peer, metadata) = (None, PeerIdentity::default(), Vec::new());
        TestCaller { _cluster: node.cluster(), node: node.clone(), token, peer, metadata }
    }

    /// Creates a client that presents a certificate with this SAN URI.
    pub fn with_certificate(node: &Arc<FakeNode>, uri: &str) -> TestCaller {
        let name = Some(CertName::parse(uri).unwrap());
        let certificate = Some(CertificateIdentity {
            name,
            sha256: [9; 32],
            key_sha256: [9; 32],
            since_ms: 0,
            over_ms: u64::MAX,
        });
        let peer = PeerIdentity { certificate, ..PeerIdentity::default() };
        TestCaller { peer, ..TestCaller::nobody(node) }
    }

    /// Sets the expiry time of the client's certificate.
    pub fn until_ms(mut self, over_ms: u64) -> TestCaller {
        self.peer.certificate.as_mut().expect("shows one").over_ms = over_ms;
        self
    }

    /// Sets the client's source address.
    pub fn from(mut self, address: &str) -> TestCaller {
        self.peer.source = Some(format!("{address}:4711").parse().expect("an address"));
        self
    }

    /// Creates a client with the operator certificate that the test configuration accepts.
    pub fn operator(node: &Arc<FakeNode>) -> TestCaller {
        TestCaller::with_certificate(node, &format!("conclave://{CLUSTER}/operator/olga"))
    }

    /// Creates a client that presents an API token.
    pub fn with_token(node: &Arc<FakeNode>, token: &str) -> TestCaller {
        TestCaller { token: Some(token.to_owned()), ..TestCaller::nobody(node) }
    }

    /// Returns a copy of this client that calls another node.
    pub fn at(&self, node: &Arc<FakeNode>) -> TestCaller {
        TestCaller { node: node.clone(), ..self.clone() }
    }

    /// Returns a copy of this client that presents another token.
    pub fn showing(&self, token: &str) -> TestCaller {
        TestCaller { token: Some(token.to_owned()), ..self.clone() }
    }

    /// Returns the token that this client presents.
    pub fn secret(&self) -> &str {
        self.token.as_deref().expect("has a token")
    }

    /// Adds a metadata entry to all of the client's requests.
    pub fn with_metadata(mut self, name: &'static str, value: &str) -> TestCaller {
        self.metadata.push((name, value.to_owned()));
        self
    }

    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(self.peer.clone());
        let token = self.token.as_ref().map(|token| ("authorization", format!("Bearer {token}")));
        for (name, value) in self.metadata.iter().cloned().chain(token) {
            request.metadata_mut().insert(name, value.parse().unwrap());
        }
        request
    }
}

/// Helpers that set up an initialized or unsealed cluster.
impl FakeCluster {
    /// Creates a cluster initialized with 5 shares and threshold 3, and returns it with the `Init` response.
    pub async fn initialized(count: u32) -> (Arc<FakeCluster>, v1::InitAnswer) {
        let cluster = FakeCluster::new(count);
        let init = cluster.init(v1::InitRequest::default()).await;
        (cluster, init)
    }

    async fn init(&self, request: v1::InitRequest) -> v1::InitAnswer {
        TestCaller::operator(&self.nodes[0]).init(request).await.unwrap()
    }

    /// Creates an unsealed cluster. Also returns an administrator client at node 1, and the shares.
    pub async fn unsealed(count: u32) -> (Arc<FakeCluster>, TestCaller, Vec<String>) {
        FakeCluster::new(count).opened().await
    }

    /// Initializes and unseals this cluster. Also returns an administrator client and the shares.
    pub async fn opened(self: Arc<Self>) -> (Arc<FakeCluster>, TestCaller, Vec<String>) {
        let cluster = self;
        let request = v1::InitRequest { admin_ttl_s: YEAR_S, ..Default::default() };
        let init = cluster.init(request).await;
        let shares: Vec<String> = init.shares.into_iter().map(|share| share.text).collect();
        for share in &shares[..3] {
            cluster.submit(1, share).await.unwrap();
        }
        let admin = TestCaller::with_token(&cluster.nodes[0], &init.admin_token);
        (cluster, admin, shares)
    }

    /// Submits a share to a node. Nodes are numbered from 1.
    pub async fn submit(&self, node: usize, share: &str) -> Result<v1::SubmitShareAnswer, Status> {
        let request = v1::SubmitShareRequest { share: share.to_owned(), ..Default::default() };
        TestCaller::nobody(&self.nodes[node - 1]).submit_share(request).await
    }
}

/// Shortcuts for the calls that most tests need.
impl TestCaller {
    /// Creates a key and returns its id.
    pub async fn key(&self, alias: &str) -> String {
        self.key_with(v1::CreateKeyRequest { alias: alias.to_owned(), ..Default::default() })
            .await
            .unwrap()
    }

    /// Creates an exportable key whose alias is the name of its algorithm, and returns its id.
    pub async fn key_of(&self, algorithm: &str) -> Result<String, Status> {
        let (alias, algorithm) = (algorithm.to_owned(), algorithm.to_owned());
        self.key_with(v1::CreateKeyRequest {
            alias,
            algorithm,
            exportable: true,
            ..Default::default()
        })
        .await
    }

    /// Sends `request` with a new request id, and returns the id of the key.
    pub async fn key_with(&self, request: v1::CreateKeyRequest) -> Result<String, Status> {
        Ok(self
            .create_key(v1::CreateKeyRequest { request_id: request_id(), ..request })
            .await?
            .key_id)
    }

    /// Encrypts `plaintext` under a key without associated data.
    pub async fn encrypt_bytes(&self, key: &str, plaintext: &[u8]) -> Result<Vec<u8>, Status> {
        let request = v1::EncryptRequest {
            key: key.to_owned(),
            plaintext: plaintext.to_vec(),
            associated_data: Vec::new(),
            ..Default::default()
        };
        self.encrypt(request).await.map(|answer| answer.ciphertext)
    }

    /// Decrypts without associated data.
    pub async fn decrypt_bytes(&self, ciphertext: &[u8]) -> Result<Vec<u8>, Status> {
        let request = v1::DecryptRequest { ciphertext: ciphertext.to_vec(), ..Default::default() };
        self.decrypt(request).await.map(|answer| answer.plaintext)
    }

    /// Builds a `KeyRequest` for `key` with a new request id.
    pub fn of_key(key: &str) -> v1::KeyRequest {
        v1::KeyRequest { request_id: request_id(), key: key.to_owned() }
    }

    /// Creates a principal with a role and a token, and returns a client for it.
    pub async fn colleague(&self, name: &str, role: &str) -> TestCaller {
        let request = v1::CreatePrincipalRequest {
            request_id: request_id(),
            name: name.to_owned(),
            ..Default::default()
        };
        self.create_principal(request).await.unwrap();
        if !role.is_empty() {
            self.bind(role, name).await.unwrap();
        }
        let token = self.token(name, YEAR_S).await.unwrap();
        self.showing(&token.secret)
    }

    /// Binds a role to a principal at cluster scope.
    pub async fn bind(&self, role: &str, name: &str) -> Result<v1::BindingAnswer, Status> {
        self.bind_in("cluster", role, name).await
    }

    /// Binds a role in a scope.
    pub async fn bind_in(
        &self,
        scope: &str,
        role: &str,
        name: &str,
    ) -> Result<v1::BindingAnswer, Status> {
        self.bind_role(v1::BindRoleRequest {
            request_id: request_id(),
            role: role.to_owned(),
            subject: Some(v1::bind_role_request::Subject::Principal(name.to_owned())),
            scope: scope.to_owned(),
            until: None,
            never_expires: false,
            replace: false,
        })
        .await
    }

    /// Creates a principal with a token and a role in `scope`, and returns a client for it.
    pub async fn colleague_in(&self, scope: &str, name: &str, role: &str) -> TestCaller {
        let colleague = self.colleague(name, "").await;
        self.bind_in(scope, role, name).await.unwrap();
        colleague
    }

    /// Returns a copy of this client that accepts the consequences with these names.
    pub fn accepting(&self, consequences: &str) -> TestCaller {
        self.clone().with_metadata("x-conclave-accept", consequences)
    }

    /// Returns a copy of this client that selects `instance` instead of the default instance.
    pub fn in_instance(&self, instance: &str) -> TestCaller {
        self.clone().with_metadata("x-conclave-instance", instance)
    }

    /// Creates an instance with `policy` applied to the default deletion policy, and returns its id.
    pub async fn instance(&self, name: &str, policy: v1::PolicyChange) -> String {
        let (request_id, name) = (request_id(), name.to_owned());
        let request = v1::CreateInstanceRequest {
            request_id,
            name,
            policy: Some(policy),
            ..Default::default()
        };
        self.create_instance(request).await.unwrap().instance.unwrap().id
    }

    /// Creates a key ring and returns its id.
    pub async fn ring(&self, name: &str) -> String {
        let request = v1::KeyRingRequest { request_id: request_id(), name: name.to_owned() };
        self.create_key_ring(request).await.unwrap().ring.unwrap().id
    }

    /// Creates a key in a ring and returns its id.
    pub async fn key_in(&self, ring: &str, alias: &str) -> String {
        let request = v1::CreateKeyRequest {
            request_id: request_id(),
            alias: alias.to_owned(),
            ring: ring.to_owned(),
            ..Default::default()
        };
        self.create_key(request).await.unwrap().key.unwrap().id
    }

    /// Fetches a key with `GetKey`.
    pub async fn look(&self, key: &str) -> Result<v1::Key, Status> {
        let request = v1::GetKeyRequest { key: key.to_owned() };
        Ok(self.get_key(request).await?.key.unwrap())
    }

    /// Requests the deletion of a key.
    pub async fn delete(&self, key: &str, force: bool) -> Result<v1::KeyAnswer, Status> {
        let (request_id, key) = (request_id(), key.to_owned());
        self.delete_key(v1::DeleteKeyRequest { request_id, key, force, ..Default::default() }).await
    }

    /// Registers a resource as protected by a key.
    pub async fn register(
        &self,
        key: &str,
        resource: &str,
        prevent_deletion: bool,
    ) -> Result<v1::KeyAnswer, Status> {
        self.register_resource(v1::RegisterResourceRequest {
            request_id: request_id(),
            key: key.to_owned(),
            resource: resource.to_owned(),
            description: String::new(),
            prevent_deletion,
            replace: false,
        })
        .await
    }

    pub async fn token(&self, name: &str, ttl_s: u64) -> Result<v1::CreateTokenAnswer, Status> {
        self.create_token(v1::CreateTokenRequest {
            request_id: request_id(),
            principal: name.to_owned(),
            ttl_s,
            bind_certificate_sha256: Vec::new(),
            not_after: None,
        })
        .await
    }
}
