//! The verbs for principals, roles, tokens and issuers.

pub(crate) mod access_key;
pub mod certificate;
mod create_principal;
pub(crate) mod ed25519_key_file;
mod home_ring;
pub(crate) mod issuer;
pub(crate) mod prepared_token;
pub(crate) mod principal;
pub(crate) mod public_credentials;
pub(crate) mod role;
pub(crate) mod role_suggestion;
mod saved_secret;
pub(crate) mod token;
