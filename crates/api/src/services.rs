//! Constructs the API services and background tasks of a node.

use crate::access::AccessService;
use crate::approvals::ApprovalsService;
use crate::audit::AuditService;
use crate::backup::Backups;
use crate::bench::BenchService;
use crate::boundary::{Admission, Boundary};
use crate::config::ApiConfig;
use crate::crypto::CryptoService;
use crate::events::{EventsService, Tests};
use crate::gate::Gate;
use crate::health::HealthService;
use crate::instances::InstancesService;
use crate::journaled::Journaled;
use crate::key_use::KeyUse;
use crate::keys::KeysService;
use crate::limits::MAX_OPEN_MESSAGE;
use crate::members::Members;
use crate::mutate::Mutations;
use crate::notices::Teller;
use crate::observer::Follower;
use crate::operator::OperatorService;
use crate::prover::Prover;
use crate::readiness::NotReady;
use crate::render;
use crate::rotations::Rotations;
use crate::seal::{Ceremonies, PeerSide};
use crate::seal_state::SealState;
use crate::tally::Reporter;
use crate::watch::Watch;
use conclave_core::journal::UseJournal;
use conclave_core::journal::search::Record;
use conclave_core::replica::{Observer, PeerSeal, Replica};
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
pub struct Shared {
    pub(crate) gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<Mutations>,
    pub(crate) key_use: Arc<KeyUse>,
    pub(crate) ceremonies: Arc<Ceremonies>,
    pub(crate) watch: Arc<Watch>,
    backups: Arc<Backups>,
    pub(crate) reporter: Arc<Reporter>,
    tests: Arc<Tests>,
}

impl Shared {
    /// Creates the components for a sealed node that has no state and no replica yet.
    pub fn new(
        config: ApiConfig,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        node_key: NodeKey,
    ) -> Shared {
        let gate = Arc::new(Gate::new(config, clock));
        let seal = Arc::<SealState>::default();
        let prover = Prover::new(gate.clone(), seal.clone());
        let mutations = Arc::new(Mutations::new(gate.clone(), entropy.clone(), prover));
        let key_use = KeyUse::new(gate.clone(), entropy.clone(), mutations.clone(), seal);
        let key_use = Arc::new(key_use);
        let (changes, keys) = (mutations.clone(), key_use.clone());
        let ceremonies = Ceremonies::new(gate.clone(), entropy.clone(), changes, keys, node_key);
        let watch = Arc::new(Watch::new(gate.clone(), key_use.clone()));
        let (of, random, keys) = (gate.clone(), entropy.clone(), key_use.clone());
        let backups = Arc::new(Backups::new(of, random, keys));
        let ceremonies = Arc::new(ceremonies);
        let (of, random, changes) = (gate.clone(), entropy.clone(), mutations.clone());
        let reporter = Arc::new(Reporter::new(of, random, changes));
        Shared {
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
    pub fn observer(&self) -> Arc<dyn Observer> {
        let Shared { gate, key_use, ceremonies, .. } = self.clone();
        Arc::new(Follower { gate, key_use, ceremonies })
    }

    /// Returns the handler for the seal messages of other members.
    pub fn peer_seal(&self) -> Arc<dyn PeerSeal> {
        Arc::new(PeerSide(self.ceremonies.clone()))
    }

    pub(crate) fn keys(&self) -> KeysService {
        let Shared { gate, entropy, mutations, key_use, backups, .. } = self.clone();
        KeysService { gate, entropy, mutations, key_use, backups }
    }

    pub(crate) fn crypto(&self, journal: Arc<Journaled>) -> CryptoService {
        let Shared { gate, entropy, key_use, .. } = self.clone();
        CryptoService { gate, entropy, key_use, journal }
    }

    pub(crate) fn access(&self) -> AccessService {
        let Shared { gate, entropy, mutations, .. } = self.clone();
        AccessService { gate, entropy, mutations }
    }

    pub(crate) fn instances(&self) -> InstancesService {
        let Shared { gate, entropy, mutations, .. } = self.clone();
        InstancesService { gate, entropy, mutations }
    }

    pub(crate) fn approvals(&self) -> ApprovalsService {
        let Shared { gate, mutations, .. } = self.clone();
        ApprovalsService { gate, mutations }
    }

    pub(crate) fn audit(&self) -> AuditService {
        AuditService { gate: self.gate.clone() }
    }

    pub(crate) fn events(&self) -> EventsService {
        let Shared { gate, entropy, mutations, key_use, tests, .. } = self.clone();
        EventsService::new(gate, entropy, mutations, key_use, tests)
    }

    pub(crate) fn teller(&self) -> Teller {
        let Shared { gate, mutations, key_use, watch, .. } = self.clone();
        Teller { gate, key_use, mutations, watch }
    }

    pub(crate) fn operator(&self) -> OperatorService {
        let Shared { gate, ceremonies, watch, mutations, entropy, backups, .. } = self.clone();
        let members = Members { gate: gate.clone(), entropy, mutations };
        OperatorService { gate, ceremonies, watch, members, backups }
    }

    pub(crate) fn rotations(&self) -> Rotations {
        let Shared { gate, mutations, key_use, .. } = self.clone();
        Rotations { gate, mutations, key_use }
    }
}

/// The gRPC services and background tasks of a node.
///
/// The methods return boxed futures, because the body of an `async fn` is compiled again in each crate that awaits it.
#[derive(Clone)]
pub struct Services(Shared);

impl Services {
    /// Creates the services. `replica` must have been started with the observer and seal handler of `shared`.
    pub fn new(shared: Shared, replica: Arc<dyn Replica>) -> Services {
        shared.gate.attach(replica);
        Services(shared)
    }

    /// Renders an audit record for an audit sink, with principal ids resolved to names.
    pub fn audit_record(&self, record: &Record) -> v1::AuditRecord {
        render::audit::for_sink(&self.0.gate.view.load(), record)
    }

    /// Returns all gRPC services: Keys, Crypto, Access, Instances, Approvals, Audit, Events, Operator, health (no
    /// credential needed), reflection (any authenticated caller) and, on a development node, Bench. Each request must
    /// carry its connection's [`crate::PeerIdentity`] in its extensions.
    ///
    /// Crypto operations are audited in `journal`. Each runtime has its own routes and audit log, and calls that
    /// complete in the same scheduler pass share one write.
    pub fn routes(&self, journal: Arc<dyn UseJournal>) -> Routes {
        let gate = || self.0.gate.clone();
        let rounds = Arc::default();
        let journal = self.0.watch.journaled(journal);
        let open = Admission::Open;
        let keys = Server::new(self.0.keys(), MAX_MESSAGE);
        let crypto = Server::new(self.0.crypto(journal.clone()), MAX_MESSAGE);
        let access = Server::new(self.0.access(), MAX_MESSAGE);
        let instances = Server::new(self.0.instances(), MAX_MESSAGE);
        let approvals = Server::new(self.0.approvals(), MAX_MESSAGE);
        let audit = Server::new(self.0.audit(), MAX_MESSAGE);
        let events = Server::new(self.0.events(), MAX_MESSAGE);
        let operator = Server::new(self.0.operator(), MAX_OPEN_MESSAGE);
        let health = HealthServer::new(HealthService(self.0.watch.clone()))
            .max_decoding_message_size(MAX_OPEN_MESSAGE);
        let reflection = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(PUBLIC_DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .build_v1()
            .expect("the descriptors were made by this build");
        let mut routes = Routes::new(Boundary::new(keys, gate(), &rounds, open))
            .add_service(Boundary::new(crypto, gate(), &rounds, open))
            .add_service(Boundary::new(access, gate(), &rounds, open))
            .add_service(Boundary::new(instances, gate(), &rounds, open))
            .add_service(Boundary::new(approvals, gate(), &rounds, open))
            .add_service(Boundary::new(audit, gate(), &rounds, open))
            .add_service(Boundary::new(events, gate(), &rounds, open))
            .add_service(Boundary::new(operator, gate(), &rounds, open))
            .add_service(Boundary::new(health, gate(), &rounds, open))
            .add_service(Boundary::new(reflection, gate(), &rounds, Admission::Authenticated));
        if self.0.gate.config.development {
            let bench = Server::new(BenchService(self.0.crypto(journal)), MAX_MESSAGE);
            routes = routes.add_service(Boundary::new(bench, gate(), &rounds, open));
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
    pub fn keep_telling(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.teller().keep_telling().await })
    }

    /// Requests the wrapping keys from another member whenever this node is sealed, if the configuration allows
    /// peer-assisted unseal. The future never completes.
    pub fn keep_asking_back_in(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.ceremonies.keep_asking_back_in().await })
    }

    /// Advances renewals and recoveries after custodians have acted. The future never completes.
    pub fn keep_advancing_ceremonies(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.ceremonies.keep_advancing().await })
    }

    /// Returns the source of the data for this node's scheduled backups.
    pub fn backups(&self) -> &Backups {
        &self.0.backups
    }

    /// Checks for alarms periodically, and logs those that are raised or cleared. The future never completes.
    pub fn keep_looking(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.watch.keep_looking().await })
    }

    #[cfg(debug_assertions)]
    pub(crate) fn ceremonies(&self) -> &Ceremonies {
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
