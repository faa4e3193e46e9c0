//! The service `conclave.v1.Keys`.

mod change;
mod import;
mod list;
mod read;
mod usage;
mod write;

use crate::backup::BackupManager;
use crate::gate::NodeContext;
use crate::handlers::handlers;
use crate::key_use::KeyUseManager;
use crate::mutate::MutationPipeline;
use conclave_core::seams::Entropy;
use conclave_proto::v1::keys_server::Keys;
use std::sync::Arc;

/// Implements the `Keys` gRPC service. See `proto/conclave/v1/keys.proto`.
pub(crate) struct KeysService {
    pub(crate) gate: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) mutations: Arc<MutationPipeline>,
    pub(crate) key_use: Arc<KeyUseManager>,
    pub(crate) backups: Arc<BackupManager>,
}

conclave_proto::keys_calls! { handlers Keys for KeysService, into_inner }

#[cfg(test)]
mod tests;
