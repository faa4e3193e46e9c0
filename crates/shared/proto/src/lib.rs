//! The gRPC messages and services of Conclave: [`v1`] is the public API, and [`rpc`] lists its calls. The code in
//! `generated/` is written by `cargo protogen` from the `.proto` files.
//!
//! The feature `server` adds what only a node needs: the protocol between nodes, dispatch of calls to handlers,
//! and buffering of requests.
//!
//! Tests: `.ci/test proto` in Conclave's repository.

/// The public API.
pub mod v1 {
    #![allow(missing_docs, clippy::all)]
    include!("../generated/conclave.v1.rs");
    include!("../generated/debug.rs");
}

/// The protocol between nodes.
#[cfg(feature = "server")]
pub mod peer {
    #![allow(missing_docs, clippy::all)]
    include!("../generated/peer.v1.rs");
}

#[cfg(feature = "server")]
mod buffered_body;
pub mod codec;
#[cfg(feature = "server")]
pub mod dispatch;
mod manifest;
pub mod rpc;
mod shown_scope;

#[cfg(feature = "server")]
pub use buffered_body::{BufferedBody, BufferingUnit, MemoryBudget};

/// Encoded file descriptors of the public packages, for the reflection service.
#[cfg(feature = "server")]
pub const PUBLIC_DESCRIPTORS: &[u8] = include_bytes!("../generated/public.fds");

/// The OpenAPI description of the public calls.
#[cfg(feature = "server")]
pub const OPENAPI: &str = include_str!("../generated/openapi.json");
