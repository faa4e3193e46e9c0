//! The verbs for principals, roles, tokens and issuers.

pub(crate) mod access_key;
pub mod certificate;
pub(crate) mod ed25519_key_file;
mod home_ring;
pub(crate) mod issuer;
pub(crate) mod principal;
pub(crate) mod role;
mod role_suggestion;
pub(crate) mod token;
