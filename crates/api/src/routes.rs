//! Assembles the gRPC services of a node.

use crate::access::AccessService;
use crate::approvals::ApprovalsService;
use crate::audit::AuditService;
use crate::bench::BenchService;
use crate::crypto::CryptoService;
use crate::crypto::watch::WatchService;
use crate::events::EventsService;
use crate::health::HealthService;
use crate::instances::InstancesService;
use crate::keys::KeysService;
use crate::manifests::ManifestsService;
use crate::middleware::{Generated, GrpcMiddleware};
use crate::operator::OperatorService;
use crate::operator::membership::MembershipHandler;
use crate::reflection::Reflection;
use conclave_core::audit::journal::DataPlaneLog;
use conclave_formats::limits::{MAX_MANIFEST, MAX_MESSAGE};
use conclave_proto::dispatch::{Routes, Server};
use conclave_service::access::logins::LoginIssuer;
use conclave_service::audit::journal_writer::DataPlaneLogWriter;
use conclave_service::limits::MAX_UNAUTHENTICATED_MESSAGE;
use conclave_service::node::{NodeComponents, Services};
use std::sync::Arc;
use tonic_health::pb::health_server::HealthServer;

/// Returns all gRPC services: Keys, Crypto, Watch, Access, Instances, Approvals, Audit, Events, Manifests, Operator, health (no
/// credential needed), reflection (any authenticated caller) and, on a development node, Bench. Each request must
/// carry its connection's `PeerIdentity` in its extensions.
///
/// Crypto operations and logins are audited in `journal`. Each runtime has its own routes and audit log, and calls that
/// complete in the same scheduler pass share one write.
pub fn routes(services: &Services, journal: Arc<dyn DataPlaneLog>) -> Routes {
    let (node, handlers) = (&services.0, GrpcServiceFactory(&services.0));
    let ctx = || node.ctx.clone();
    let queues = Arc::default();
    let journal = node.watch.audit_writer(journal);
    let keys = Server::new(handlers.keys(), MAX_MESSAGE);
    let crypto = Server::new(handlers.crypto(journal.clone()), MAX_MESSAGE);
    let watch = WatchService { ctx: ctx(), key_use: node.key_use.clone() };
    let access = Server::new(handlers.access(journal.clone()), MAX_MESSAGE);
    let instances = Server::new(handlers.instances(), MAX_MESSAGE);
    let approvals = Server::new(handlers.approvals(), MAX_MESSAGE);
    let audit = Server::new(handlers.audit(), MAX_MESSAGE);
    let events = Server::new(handlers.events(), MAX_MESSAGE);
    let manifests = Server::new(handlers.manifests(), MAX_MANIFEST);
    let operator = Server::new(handlers.operator(), MAX_UNAUTHENTICATED_MESSAGE);
    let health = HealthServer::new(HealthService(node.watch.clone()))
        .max_decoding_message_size(MAX_UNAUTHENTICATED_MESSAGE);

    let routes = Routes::default()
        .with(GrpcMiddleware::new(crypto, &node.ctx, &queues))
        .with(GrpcMiddleware::new(keys, &node.ctx, &queues))
        .with(GrpcMiddleware::new(watch, &node.ctx, &queues))
        .with(GrpcMiddleware::new(access, &node.ctx, &queues))
        .with(GrpcMiddleware::new(instances, &node.ctx, &queues))
        .with(GrpcMiddleware::new(approvals, &node.ctx, &queues))
        .with(GrpcMiddleware::new(audit, &node.ctx, &queues))
        .with(GrpcMiddleware::new(events, &node.ctx, &queues))
        .with(GrpcMiddleware::new(manifests, &node.ctx, &queues))
        .with(GrpcMiddleware::new(operator, &node.ctx, &queues))
        .with(GrpcMiddleware::new(Generated(health), &node.ctx, &queues))
        .with(GrpcMiddleware::new(Reflection(ctx()), &node.ctx, &queues));
    if !node.ctx.config.development {
        return routes;
    }

    let bench = Server::new(BenchService(handlers.crypto(journal)), MAX_MESSAGE);
    routes.with(GrpcMiddleware::new(bench, &node.ctx, &queues))
}

/// Builds the handlers of each gRPC service from the components of a node.
pub(crate) struct GrpcServiceFactory<'a>(pub(crate) &'a NodeComponents);

impl GrpcServiceFactory<'_> {
    pub(crate) fn keys(&self) -> KeysService {
        let NodeComponents { ctx, entropy, mutations, key_use, backups, ceremonies, watch, .. } =
            self.0.clone();
        KeysService { ctx, entropy, mutations, key_use, backups, ceremonies, health: watch }
    }

    pub(crate) fn crypto(&self, journal: Arc<DataPlaneLogWriter>) -> CryptoService {
        let NodeComponents { ctx, entropy, key_use, reporter, .. } = self.0.clone();
        CryptoService { ctx, entropy, key_use, journal, reporter }
    }

    pub(crate) fn access(&self, journal: Arc<DataPlaneLogWriter>) -> AccessService {
        let NodeComponents { ctx, entropy, mutations, key_use, ceremonies, .. } = self.0.clone();
        let logins = LoginIssuer { ctx: ctx.clone(), ceremonies, journal };
        AccessService { ctx, entropy, mutations, key_use, logins }
    }

    pub(crate) fn instances(&self) -> InstancesService {
        let NodeComponents { ctx, entropy, mutations, .. } = self.0.clone();
        InstancesService { ctx, entropy, mutations }
    }

    pub(crate) fn approvals(&self) -> ApprovalsService {
        let NodeComponents { ctx, mutations, .. } = self.0.clone();
        ApprovalsService { ctx, mutations }
    }

    pub(crate) fn audit(&self) -> AuditService {
        AuditService { ctx: self.0.ctx.clone() }
    }

    pub(crate) fn events(&self) -> EventsService {
        let NodeComponents { ctx, entropy, mutations, key_use, tests, .. } = self.0.clone();
        EventsService::new(ctx, entropy, mutations, key_use, tests)
    }

    pub(crate) fn manifests(&self) -> ManifestsService {
        let NodeComponents { ctx, entropy, mutations, key_use, .. } = self.0.clone();
        ManifestsService { ctx, entropy, mutations, key_use, events: self.events() }
    }

    pub(crate) fn operator(&self) -> OperatorService {
        let NodeComponents { ctx, ceremonies, watch, mutations, entropy, backups, .. } =
            self.0.clone();
        let members = MembershipHandler { ctx: ctx.clone(), entropy, mutations };
        OperatorService { ctx, ceremonies, watch, members, backups }
    }
}
