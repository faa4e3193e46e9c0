//! Binds openraft to `core` and `storage`: replication, the read barrier and membership.
//!
//! Reading order: [`types`] (openraft's type parameters), [`node`] (a member), [`transport`] (the network interface)
//! and `grpc` (its implementation), `join` (the startup handshake), `machine` (the applier), then `barrier`,
//! [`leadership`] and `propose` (reads and writes).
//!
//! Deliberately absent: command semantics, cryptography and the client API.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod anchors;
pub mod anew;
mod barrier;
pub mod bulk;
mod changes;
pub mod claim;
mod clocks;
pub mod codec;
mod commit_news;
mod config;
mod confirm;
mod disk;
mod explained;
mod far_behind;
#[cfg(debug_assertions)]
mod forge;
mod groups;
pub mod grpc;
mod hand_on;
mod handler;
mod join;
mod lanes;
mod leadership;
pub mod log_store;
pub mod machine;
mod members;
mod network;
pub mod node;
mod open;
pub mod promise;
mod propose;
mod rebuild;
mod report;
mod snapshot_audit;
mod sound;
mod start;
mod succession;
mod suspicion;
mod ticks;
mod time;
pub mod transport;
pub mod types;
mod upgrade;
mod watch;
pub mod wire;
mod witness;
pub mod written;

pub use config::{ClockRate, InitialMember, LOG_KEPT, RaftConfig, RaftDependencies};
pub use handler::PeerRequestHandler;
pub use node::RaftNode;
pub use open::StartError;
pub use start::RunningNode;
