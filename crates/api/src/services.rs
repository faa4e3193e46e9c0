//! Constructs the API services and background tasks of a node.

use crate::access::AccessService;
use crate::approvals::ApprovalsService;
use crate::audit::AuditService;
use crate::backup::BackupManager;
use crate::bench::BenchService;
use crate::boundary::{AuthRequirement, GrpcMiddleware};
use crate::config::ApiConfig;
use crate::crypto::CryptoService;
use crate::events::{EventsService, SubscriptionTestLimiter};
use crate::gate::NodeContext;
use crate::health::HealthService;
use crate::instances::InstancesService;
use crate::journaled::JournalWriter;
use crate::key_use::KeyUseManager;
use crate::keys::KeysService;
use crate::limits::MAX_UNAUTHENTICATED_MESSAGE;
use crate::members::MembershipHandler;
use crate::mutate::MutationPipeline;
use crate::notices::Notifier;
use crate::observer::NodeApplyObserver;
use crate::operator::OperatorService;
use crate::prover::ProposalSigner;
use crate::readiness::NotReady;
use crate::render;
use crate::rotations::KeyRotationScheduler;
use crate::seal::{CeremonyCoordinator, SealPeerHandler};
use crate::seal_state::SealState;
use crate::tally::UsageReporter;
use crate::watch::ClusterHealth;
use conclave_core::journal::AuditJournal;
use conclave_core::journal::search::AuditSearchRecord;
use conclave_core::replica::{ApplyObserver, PeerSealHandler, Replica};
use conclave_core::seams::{Clock, Entropy};
use conclave_crypto::node_key::NodeKey;
use conclave_formats::limits::MAX_MESSAGE;
use conclave_proto::dispatch::Server;
use conclave_proto::{PUBLIC_DESCRIPTORS, v1};
use futures::future::BoxFuture;
use std::sync::Arc;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;

/// The components that a node's services share. Created before replication, which needs them to start.
#[derive(Clone)]
pub struct NodeComponents {
    pub(crate) gate: Arc<NodeContext>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<MutationPipeline>,
    pub(crate) key_use: Arc<KeyUseManager>,
    pub(crate) ceremonies: Arc<CeremonyCoordinator>,
    pub(crate) watch: Arc<ClusterHealth>,
    backups: Arc<BackupManager>,
    pub(crate) reporter: Arc<UsageReporter>,
    tests: Arc<SubscriptionTestLimiter>,
}

impl NodeComponents {
    /// Creates the components for a sealed node that has no state and no replica yet.
    pub fn new(
        config: ApiConfig,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        node_key: NodeKey,
    ) -> NodeComponents {
        let gate = Arc::new(NodeContext::new(config, clock));
        let seal = Arc::<SealState>::default();
        let prover = ProposalSigner::new(gate.clone(), seal.clone());
        let mutations = Arc::new(MutationPipeline::new(gate.clone(), entropy.clone(), prover));
        let key_use = KeyUseManager::new(gate.clone(), entropy.clone(), mutations.clone(), seal);
        let key_use = Arc::new(key_use);
        let (changes, keys) = (mutations.clone(), key_use.clone());
        let ceremonies =
            CeremonyCoordinator::new(gate.clone(), entropy.clone(), changes, keys, node_key);
        let watch = Arc::new(ClusterHealth::new(gate.clone(), key_use.clone()));
        let (of, random, keys) = (gate.clone(), entropy.clone(), key_use.clone());
        let backups = Arc::new(BackupManager::new(of, random, keys));
        let ceremonies = Arc::new(ceremonies);
        let (of, random, changes) = (gate.clone(), entropy.clone(), mutations.clone());
        let reporter = Arc::new(UsageReporter::new(of, random, changes));
        NodeComponents {
            gate,
            entropy,
            mutations,
            key_use,
            ceremonies,
            watch,
            backups,
            reporter,
            tests: Arc::default(),
        }
    }

    /// Returns the observer that replication must notify of every applied entry.
    pub fn observer(&self) -> Arc<dyn ApplyObserver> {
        let NodeComponents { gate, key_use, ceremonies, .. } = self.clone();
        Arc::new(NodeApplyObserver { gate, key_use, ceremonies })
    }

    /// Returns the handler for the seal messages of other members.
    pub fn peer_seal(&self) -> Arc<dyn PeerSealHandler> {
        Arc::new(SealPeerHandler(self.ceremonies.clone()))
    }

    pub(crate) fn keys(&self) -> KeysService {
        let NodeComponents { gate, entropy, mutations, key_use, backups, .. } = self.clone();
        KeysService { gate, entropy, mutations, key_use, backups }
    }

    pub(crate) fn crypto(&self, journal: Arc<JournalWriter>) -> CryptoService {
        let NodeComponents { gate, entropy, key_use, .. } = self.clone();
        CryptoService { gate, entropy, key_use, journal }
    }

    pub(crate) fn access(&self) -> AccessService {
        let NodeComponents { gate, entropy, mutations, .. } = self.clone();
        AccessService { gate, entropy, mutations }
    }

    pub(crate) fn instances(&self) -> InstancesService {
        let NodeComponents { gate, entropy, mutations, .. } = self.clone();
        InstancesService { gate, entropy, mutations }
    }

    pub(crate) fn approvals(&self) -> ApprovalsService {
        let NodeComponents { gate, mutations, .. } = self.clone();
        ApprovalsService { gate, mutations }
    }

    pub(crate) fn audit(&self) -> AuditService {
        AuditService { gate: self.gate.clone() }
    }

    pub(crate) fn events(&self) -> EventsService {
        let NodeComponents { gate, entropy, mutations, key_use, tests, .. } = self.clone();
        EventsService::new(gate, entropy, mutations, key_use, tests)
    }

    pub(crate) fn teller(&self) -> Notifier {
        let NodeComponents { gate, mutations, key_use, watch, .. } = self.clone();
        Notifier { gate, key_use, mutations, watch }
    }

    pub(crate) fn operator(&self) -> OperatorService {
        let NodeComponents { gate, ceremonies, watch, mutations, entropy, backups, .. } =
            self.clone();
        let members = MembershipHandler { gate: gate.clone(), entropy, mutations };
        OperatorService { gate, ceremonies, watch, members, backups }
    }

    pub(crate) fn rotations(&self) -> KeyRotationScheduler {
        let NodeComponents { gate, mutations, key_use, .. } = self.clone();
        KeyRotationScheduler { gate, mutations, key_use }
    }
}

/// The gRPC services and background tasks of a node.
///
/// The methods return boxed futures, because the body of an `async fn` is compiled again in each crate that awaits it.
#[derive(Clone)]
pub struct Services(NodeComponents);

impl Services {
    /// Creates the services. `replica` must have been started with the observer and seal handler of `shared`.
    pub fn new(shared: NodeComponents, replica: Arc<dyn Replica>) -> Services {
        shared.gate.attach(replica);
        Services(shared)
    }

    /// Renders an audit record for an audit sink, with principal ids resolved to names.
    pub fn audit_record(&self, record: &AuditSearchRecord) -> v1::AuditRecord {
        render::audit::for_sink(&self.0.gate.view.load(), record)
    }

    /// Returns all gRPC services: Keys, Crypto, Access, Instances, Approvals, Audit, Events, Operator, health (no
    /// credential needed), reflection (any authenticated caller) and, on a development node, Bench. Each request must
    /// carry its connection's [`crate::PeerIdentity`] in its extensions.
    ///
    /// Crypto operations are audited in `journal`. Each runtime has its own routes and audit log, and calls that
    /// complete in the same scheduler pass share one write.
    pub fn routes(&self, journal: Arc<dyn AuditJournal>) -> Routes {
        let gate = || self.0.gate.clone();
        let rounds = Arc::default();
        let journal = self.0.watch.journaled(journal);
        let open = AuthRequirement::Open;
        let keys = Server::new(self.0.keys(), MAX_MESSAGE);
        let crypto = Server::new(self.0.crypto(journal.clone()), MAX_MESSAGE);
        let access = Server::new(self.0.access(), MAX_MESSAGE);
        let instances = Server::new(self.0.instances(), MAX_MESSAGE);
        let approvals = Server::new(self.0.approvals(), MAX_MESSAGE);
        let audit = Server::new(self.0.audit(), MAX_MESSAGE);
        let events = Server::new(self.0.events(), MAX_MESSAGE);
        let operator = Server::new(self.0.operator(), MAX_UNAUTHENTICATED_MESSAGE);
        let health = HealthServer::new(HealthService(self.0.watch.clone()))
            .max_decoding_message_size(MAX_UNAUTHENTICATED_MESSAGE);
        let reflection = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(PUBLIC_DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .build_v1()
            .expect("the descriptors were made by this build");
        let mut routes = Routes::new(GrpcMiddleware::new(keys, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(crypto, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(access, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(instances, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(approvals, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(audit, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(events, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(operator, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(health, gate(), &rounds, open))
            .add_service(GrpcMiddleware::new(
                reflection,
                gate(),
                &rounds,
                AuthRequirement::Authenticated,
            ));
        if self.0.gate.config.development {
            let bench = Server::new(BenchService(self.0.crypto(journal)), MAX_MESSAGE);
            routes = routes.add_service(GrpcMiddleware::new(bench, gate(), &rounds, open));
        }
        routes.prepare()
    }

    /// Runs scheduled key rotations while this node is unsealed. The future never completes.
    pub fn keep_rotating(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.rotations().keep_rotating().await })
    }

    /// Reports this node's key usage counts to the cluster every few seconds. The future never completes.
    pub fn keep_reporting_uses(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.reporter.keep_reporting().await })
    }

    /// Reports all pending key usage counts, for use at shutdown. Returns whether all were committed.
    pub fn report_uses(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.0.reporter.report_all().await })
    }

    /// Delivers event notifications whenever this node is responsible for them. The future never completes.
    pub fn run_notifier(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.teller().run_notifier().await })
    }

    /// Requests the wrapping keys from another member whenever this node is sealed, if the configuration allows
    /// peer-assisted unseal. The future never completes.
    pub fn run_peer_assisted_unseal(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.ceremonies.run_peer_assisted_unseal().await })
    }

    /// Advances renewals and recoveries after custodians have acted. The future never completes.
    pub fn keep_advancing_ceremonies(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.ceremonies.keep_advancing().await })
    }

    /// Returns the source of the data for this node's scheduled backups.
    pub fn backups(&self) -> &BackupManager {
        &self.0.backups
    }

    /// Checks for alarms periodically, and logs those that are raised or cleared. The future never completes.
    pub fn run_alarm_monitor(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.watch.run_alarm_monitor().await })
    }

    #[cfg(debug_assertions)]
    pub(crate) fn ceremonies(&self) -> &CeremonyCoordinator {
        &self.0.ceremonies
    }

    /// Returns whether this node is sealed and therefore cannot use keys.
    pub fn is_sealed(&self) -> bool {
        !self.0.key_use.seal.is_open()
    }

    /// Returns this node's metrics in the OpenMetrics text format.
    pub fn metrics(&self) -> BoxFuture<'_, String> {
        Box::pin(async { self.0.watch.metrics().await })
    }

    /// Checks whether this node is ready to serve requests.
    ///
    /// # Errors
    /// See [`NotReady`].
    pub fn readiness(&self) -> BoxFuture<'_, Result<(), NotReady>> {
        Box::pin(async { self.0.watch.readiness().await })
    }
}
