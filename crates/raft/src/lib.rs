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
mod membership;
pub mod node;
pub mod read;
pub mod restore;
mod thread_slots;
mod time;
pub mod transport;
mod validate;
mod write;

pub use config::{ClockRate, InitialMember, LOG_KEPT, RaftConfig, RaftDependencies};
pub use node::RaftNode;
pub use node::open::StartError;
pub use node::start::RunningNode;
pub use transport::handler::PeerRequestHandler;
