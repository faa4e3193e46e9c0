//! Putting the services together.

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

/// The parts of a node. They exist before replication, which begins with them.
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
    /// A node without state, without keys and without a replica.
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

    /// What replication tells of every applied entry.
    pub fn observer(&self) -> Arc<dyn Observer> {
        let Shared { gate, key_use, ceremonies, .. } = self.clone();
        Arc::new(Follower { gate, key_use, ceremonies })
    }

    /// What answers the seal messages of other members.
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

/// The services of a node.
///
/// Its futures are boxed: the body of an `async fn` is compiled again in each crate that awaits it.
#[derive(Clone)]
pub struct Services(Shared);

impl Services {
    /// The services over a replica that was started with the observer and peer side of `shared`.
    pub fn new(shared: Shared, replica: Arc<dyn Replica>) -> Services {
        shared.gate.attach(replica);
        Services(shared)
    }

    /// A record for a sink, with the names of principals.
    pub fn audit_record(&self, record: &Record) -> v1::AuditRecord {
        render::audit::for_sink(&self.0.gate.view.load(), record)
    }

    /// All gRPC services: Keys, Crypto, Access, Instances, Approvals, Audit, Events, Operator, health (open to everybody) and reflection
    /// (for any authenticated caller); on a development node Bench, too. Each connection's
    /// [`crate::PeerIdentity`] comes in the extensions of its requests.
    ///
    /// The operations of Crypto are recorded in `journal`. Each runtime has routes and a journal of
    /// its own: calls that are answered in one turn of it share a write.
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

    /// Rotates keys whose schedule says so while this node is unsealed, for as long as it is polled.
    pub fn keep_rotating(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.rotations().keep_rotating().await })
    }

    /// Tells the cluster every few seconds how often this node has used keys, for as long as it is polled.
    pub fn keep_reporting_uses(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.reporter.keep_reporting().await })
    }

    /// The same once more, for a node that stops.
    pub fn report_uses(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { self.0.reporter.report_all().await })
    }

    /// Tells recipients of events if that is this node's part, for as long as it is polled.
    pub fn keep_telling(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.teller().keep_telling().await })
    }

    /// Gets the wrapping keys from another member whenever this node is sealed and its configuration permits it, for as
    /// long as it is polled.
    pub fn keep_asking_back_in(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.ceremonies.keep_asking_back_in().await })
    }

    /// Carries renewals and recoveries on once custodians have acted, for as long as it is polled.
    pub fn keep_advancing_ceremonies(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.ceremonies.keep_advancing().await })
    }

    /// What the node writes into backups that it makes by itself.
    pub fn backups(&self) -> &Backups {
        &self.0.backups
    }

    /// Looks for alarms, and logs those that come and go, for as long as it is polled.
    pub fn keep_looking(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.watch.keep_looking().await })
    }

    #[cfg(debug_assertions)]
    pub(crate) fn ceremonies(&self) -> &Ceremonies {
        &self.0.ceremonies
    }

    /// Whether this node cannot use keys now.
    pub fn is_sealed(&self) -> bool {
        !self.0.key_use.seal.is_open()
    }

    /// What can be measured of this node, in the text format of OpenMetrics.
    pub fn metrics(&self) -> BoxFuture<'_, String> {
        Box::pin(async { self.0.watch.metrics().await })
    }

    /// Whether this node can serve, or why not.
    ///
    /// # Errors
    /// See [`NotReady`].
    pub fn readiness(&self) -> BoxFuture<'_, Result<(), NotReady>> {
        Box::pin(async { self.0.watch.readiness().await })
    }
}
