//! Authentication: who a caller is, by token, JWT or certificate.

pub mod client_identity;
pub mod credential;
pub mod encryption_context;
pub mod jwt;
pub mod jwt_verifier;
pub mod render;
mod token_cache;
