//! The benchmark fixture: an unsealed node with one key and a principal that may use, enable and disable it.

use std::sync::Arc;
use std::time::Duration;

use conclave_core::audit::journal::DataPlaneLog;
use conclave_core::ids::{KeyId, RequestId, TokenId};
use conclave_core::instances::DEFAULT;
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::command::Command;
use conclave_core::machine::entry::{Caller, CredentialRef, Entry, EntryTime, Proposal};
use conclave_core::ports::replica::ApplyObserver;
use conclave_core::state::State;
use conclave_crypto::identity::node_key::NodeKey;
use conclave_formats::names::CertName;
use conclave_formats::token::Token;
use conclave_proto::v1;
use conclave_proto::v1::access_client::AccessClient;
use conclave_proto::v1::bind_role_request::Subject as Whom;
use conclave_proto::v1::keys_client::KeysClient;
use conclave_proto::v1::operator_client::OperatorClient;
use conclave_service::access::client_identity::{CertificateIdentity, PeerIdentity};
use conclave_service::config::ApiConfig;
use conclave_service::node::{NodeComponents, Services};
use conclave_storage::{AuditJournals, JournalConfig};
use tokio::runtime::{Builder, RngSeed, Runtime};
use tonic::Request;
use tonic::service::Routes;
use uuid::Uuid;

use super::in_memory_replica::{BenchmarkReplica, InMemoryStateMachine};
use crate::cluster::entropy::SeededEntropy;
use conclave_testkit::{FatalErrorRecorder, ManualClock, SimDisk};

/// Alias of the benchmark key.
pub(super) const KEY: &str = "orders";

const CLUSTER: &str = "measured";
const WORKER: &str = "worker";

/// The frozen wall-clock time: a day in 2026, in milliseconds since the Unix epoch.
const NOW_MS: u64 = 1_780_000_000_000;

/// The request timeout, the same as the SDK sends.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The node under benchmark, with the runtime and credentials needed to call it.
pub(super) struct BenchmarkFixture {
    pub(super) runtime: Runtime,
    pub(super) routes: Routes,
    node: Arc<BenchmarkReplica>,
    /// Keeps the observer alive, because the node holds only a weak reference.
    _observer: Arc<dyn ApplyObserver>,
    /// The token of the `worker` principal, which makes the measured calls.
    pub(super) token: String,
    /// The identity of the single connection that all calls share, as a real client's calls do.
    connection: PeerIdentity,
    requests: u128,
}

impl BenchmarkFixture {
    pub(super) fn new() -> BenchmarkFixture {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(b"measured"))
            .build()
            .expect("a runtime without drivers of the system");
        let clock = Arc::new(ManualClock::default());
        clock.set_wall_ms(NOW_MS);
        let entropy = Arc::new(SeededEntropy::new(1));
        let node_key = NodeKey::generate(&*entropy);
        let shared = NodeComponents::new(config(), clock.clone(), entropy, node_key);
        let node = Arc::new(BenchmarkReplica::new(clock.clone()));
        let observer = shared.observer();
        node.tell(&observer);
        let services = Services::new(shared, node.clone());
        let routes = conclave_api::routes(&services, journal(clock));
        let (token, requests) = (String::new(), 0);
        let (connection, _observer) = (PeerIdentity::default(), observer);
        let mut subject =
            BenchmarkFixture { runtime, routes, node, _observer, token, connection, requests };
        subject.set_up();
        assert!(!services.is_sealed(), "the share has opened it");
        subject
    }

    /// Builds a request that is authenticated as the `worker` principal.
    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = request(message, &self.token);
        request.extensions_mut().insert(self.connection.clone());
        request
    }

    /// A new request id.
    pub(super) fn request_id(&mut self) -> Uuid {
        self.requests += 1;
        Uuid::from_u128(self.requests)
    }

    /// Returns a copy of the node's current state.
    pub(super) fn machine(&self) -> InMemoryStateMachine {
        (*self.node.machine()).clone()
    }

    /// Returns the ID of the benchmark key.
    pub(super) fn key(&self) -> KeyId {
        self.key_record().id
    }

    /// Returns the record of the benchmark key.
    pub(super) fn key_record(&self) -> KeyRecord {
        let machine = self.machine();
        let state = State(&machine.records);
        let instance = state.instance_named(DEFAULT).expect("made by init");
        let key = state.alias(instance, KEY).expect("it was created");
        state.key(key).expect("an alias leads to a key")
    }

    /// Returns the `worker` principal as the caller of a log entry.
    pub(super) fn caller(&self) -> Caller {
        let token = TokenId(Token::parse(&self.token).expect("it was issued").token_id());
        let machine = self.machine();
        let record = State(&machine.records).token(token).expect("it was issued");
        let credential = CredentialRef::Token(token);
        Caller::Principal { principal: record.principal, credential }
    }

    fn set_up(&mut self) {
        let share = self.initialize();
        let submit =
            request(v1::SubmitShareRequest { share: share.text, renewal: Default::default() }, "");
        let mut operator = OperatorClient::new(self.routes.clone());
        self.runtime.block_on(operator.submit_share(submit)).expect("the share is good");
        self.admit_worker();
        let create = v1::CreateKeyRequest {
            request_id: self.request_id().to_string(),
            alias: KEY.to_owned(),
            ..v1::CreateKeyRequest::default()
        };
        let create = self.request(create);
        let mut keys = KeysClient::new(self.routes.clone());
        self.runtime.block_on(keys.create_key(create)).expect("a manager creates keys");
    }

    /// Initializes the cluster with one share, and sets `token` to the administrator's token.
    fn initialize(&mut self) -> v1::DealtShare {
        let init = v1::InitRequest {
            shares: 1,
            threshold: 1,
            allow_single_share: true,
            ..v1::InitRequest::default()
        };
        let mut init = request(init, "");
        let name = CertName::parse(&format!("conclave://{CLUSTER}/operator/olga"));
        let certificate = CertificateIdentity {
            name: name.ok(),
            sha256: [7; 32],
            key_sha256: [7; 32],
            since_ms: 0,
            over_ms: u64::MAX,
        };
        let certificate = Some(certificate);
        init.extensions_mut().insert(PeerIdentity { certificate, ..PeerIdentity::default() });
        let mut operator = OperatorClient::new(self.routes.clone());
        let answer = self.runtime.block_on(operator.init(init)).expect("an operator may");
        let mut answer = answer.into_inner();
        self.token = answer.admin_token;
        answer.shares.remove(0)
    }

    /// Creates the `worker` principal with the Manager role, and sets `token` to its token.
    fn admit_worker(&mut self) {
        let mut access = AccessClient::new(self.routes.clone());
        let create = v1::CreatePrincipalRequest {
            request_id: self.request_id().to_string(),
            name: WORKER.to_owned(),
            ..Default::default()
        };
        let create = self.request(create);
        let bind = v1::BindRoleRequest {
            request_id: self.request_id().to_string(),
            role: "Manager".to_owned(),
            subject: Some(Whom::Principal(WORKER.to_owned())),
            ..v1::BindRoleRequest::default()
        };
        let bind = self.request(bind);
        let issue = v1::CreateTokenRequest {
            request_id: self.request_id().to_string(),
            principal: WORKER.to_owned(),
            ..v1::CreateTokenRequest::default()
        };
        let issue = self.request(issue);
        let token = self.runtime.block_on(async {
            access.create_principal(create).await?;
            access.bind_role(bind).await?;
            access.create_token(issue).await
        });
        self.token = token.expect("an administrator may").into_inner().secret;
    }
}

/// Builds a log entry with a timestamp, as the leader would.
pub(super) fn entry(caller: &Caller, request: u64, command: Command) -> Entry {
    let proposal = Proposal {
        caller: caller.clone(),
        request: RequestId(Uuid::from_u64_pair(1, request)),
        request_digest: [7; 32],
        seen_index: None,
        command,
        proof: None,
        source: None,
        reason: None,
        client_request: None,
    };
    Entry { stamp: EntryTime::at(NOW_MS), proposal }
}

fn request<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(PeerIdentity::default());
    request.set_timeout(REQUEST_TIMEOUT);
    if !token.is_empty() {
        let value = format!("Bearer {token}").parse().expect("a token is ASCII");
        request.metadata_mut().insert("authorization", value);
    }
    request
}

/// Opens the data-plane audit log of a node with one worker thread, on an in-memory disk.
fn journal(clock: Arc<ManualClock>) -> Arc<dyn DataPlaneLog> {
    let settings = JournalConfig {
        cluster: CLUSTER.to_owned(),
        node: 1,
        member: 1,
        workers: 1..=1,
        records_copies: false,
        keep_bytes: 1 << 30,
        answers_wait: false,
    };
    let disk = Arc::new(SimDisk::default());
    let journals = AuditJournals::open(disk, clock, settings, FatalErrorRecorder::default().hook());
    journals.expect("an empty disk").all()[0].clone()
}

fn config() -> ApiConfig {
    ApiConfig { version: "measured".to_owned(), ..ApiConfig::new(CLUSTER, 1) }
}
