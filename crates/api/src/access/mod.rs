//! The service `conclave.v1.Access`.

mod access_keys;
mod bindings;
mod credentials;
mod documents;
mod home_rings;
mod list_documents;
mod list_permissions;
mod onboarding;
pub mod parse_credentials;
pub(crate) mod parse_document;
pub(crate) mod parse_restriction;
mod principals;
mod suggest_roles;
pub(crate) mod teams;
mod tokens;

use crate::handler_macro::handlers;
use conclave_core::ports::platform::Entropy;
use conclave_proto::v1::access_server::Access;
use conclave_service::access::logins::LoginIssuer;
use conclave_service::keyring::KeyUseAuthorizer;
use conclave_service::request::mutation::MutationPipeline;
use conclave_service::request::node_context::NodeContext;
use std::sync::Arc;

/// Implements the `Access` gRPC service. See `proto/conclave/v1/access.proto`.
pub struct AccessService {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) mutations: Arc<MutationPipeline>,
    pub(crate) key_use: Arc<KeyUseAuthorizer>,
    pub(crate) logins: LoginIssuer,
}

conclave_proto::access_calls! { handlers Access for AccessService, get_ref }

#[cfg(test)]
mod renewal_tests;
#[cfg(test)]
mod tests;
