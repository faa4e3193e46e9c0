//! The verbs for principals, roles, tokens and issuers.

pub(crate) mod access_key;
pub mod certificate;
pub(crate) mod ed25519_key_file;
pub(crate) mod issuer;
pub(crate) mod principal;
pub(crate) mod role;
pub(crate) mod token;
