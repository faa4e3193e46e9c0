//! Authentication: who a caller is, by token, JWT or certificate.

pub mod credential;
pub mod jwt_verifier;
pub mod peer_identity;
pub mod render;
mod token_cache;
