//! The gRPC handlers, one folder for each service. A handler parses a request, calls `conclave-service`, and renders the
//! response. [`routes()`] assembles them.
//!
//! Deliberately absent: state, background jobs, sockets and TLS.
//!
//! Tests: `.ci/test api`.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod handler_macro;
mod middleware;
mod pagination;

mod access;
mod approvals;
mod audit;
mod bench;
mod crypto;
mod events;
mod health;
mod instances;
mod keys;
mod manifests;
mod operator;
mod public_jwks;
pub mod reflection;
mod routes;

#[cfg(any(test, debug_assertions, feature = "testing"))]
pub mod testing;

pub use public_jwks::PublicJwksEndpoint;
pub use routes::routes;

#[cfg(test)]
mod tests;
