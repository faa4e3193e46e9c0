//! The service `conclave.v1.Access`.

mod bindings;
mod credentials;
mod permissions;
mod principals;
mod tokens;

use crate::gate::NodeContext;
use crate::handlers::handlers;
use crate::mutate::MutationPipeline;
use conclave_core::seams::Entropy;
use conclave_proto::v1::access_server::Access;
use std::sync::Arc;

/// Implements the `Access` gRPC service. See `proto/conclave/v1/access.proto`.
pub(crate) struct AccessService {
    pub(crate) gate: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) mutations: Arc<MutationPipeline>,
}

conclave_proto::access_calls! { handlers Access for AccessService, get_ref }

#[cfg(test)]
mod tests;
