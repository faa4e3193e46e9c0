//! The service `conclave.v1.Keys`.

mod certificates;
mod check_changes;
mod check_value;
mod configure;
mod create_and_rotate;
mod erasure;
mod home_ring;
mod import;
mod import_object;
mod import_public_key;
mod import_retry;
mod list;
mod metadata;
mod new_material;
mod objects;
pub mod parse_deletion_policy;
pub(crate) mod parse_options;
pub(crate) mod parse_settings;
mod publication;
mod read;
mod renewal;
mod repeated_import;
mod scan;
mod state_and_metadata;
mod usage;
mod warnings;

use crate::handler_macro::handlers;
use conclave_core::ports::platform::Entropy;
use conclave_proto::v1::keys_server::Keys;
use conclave_service::backup::BackupManager;
use conclave_service::health::ClusterHealth;
use conclave_service::keyring::KeyUseAuthorizer;
use conclave_service::request::mutation::MutationPipeline;
use conclave_service::request::node_context::NodeContext;
use conclave_service::seal::CeremonyCoordinator;
use std::sync::Arc;

/// Implements the `Keys` gRPC service. See `proto/conclave/v1/keys.proto`.
pub struct KeysService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) mutations: Arc<MutationPipeline>,
    pub(crate) key_use: Arc<KeyUseAuthorizer>,
    pub(crate) backups: Arc<BackupManager>,
    pub(crate) ceremonies: Arc<CeremonyCoordinator>,
    pub(crate) health: Arc<ClusterHealth>,
}

conclave_proto::keys_calls! { handlers Keys for KeysService, into_inner }

#[cfg(test)]
mod tests;
