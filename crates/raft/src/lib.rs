//! Binds openraft to `core` and `storage`: replication, the read barrier and membership.
//!
//! Reading order: [`types`] (openraft's type parameters), [`node`] (a member), [`transport`] (the network interface)
//! and `grpc` (its implementation), `join` (the startup handshake), `machine` (the applier), then `barrier`,
//! [`leadership`] and `propose` (reads and writes).
//!
//! Deliberately absent: command semantics, cryptography and the client API.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod adapter;
pub mod apply;
mod audit;
mod config;
mod error;
mod maintenance;
mod membership;
pub mod node;
pub(crate) mod peer_handler;
pub mod read;
pub mod replication;
pub mod restore;
mod status;
mod thread_slots;
mod time;
pub mod transport;
mod validate;
mod write;

pub use config::{ClockRate, InitialMember, LOG_KEPT, RaftConfig, RaftDependencies};
pub use error::StartError;
pub use node::RaftNode;
pub use node::start::RunningNode;
pub use peer_handler::PeerRequestHandler;
