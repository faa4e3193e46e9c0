//! What the tests of several crates share: a simulated disk, a manual clock, a spawner that runs threads as tasks, a
//! recorder of fatal errors, a fake gRPC server, and the [`scale`] of a run. All randomness comes from a seed.
//!
//! Tests: `.ci/test testkit`.

#![allow(clippy::unwrap_used, clippy::panic)]

#[cfg(feature = "node")]
mod disk;
mod entropy;
#[cfg(feature = "node")]
mod fatal;
pub mod generated_pages;
#[cfg(feature = "node")]
pub mod grpc;
pub mod passkey;
pub mod scale;
mod seeded_rng;
pub mod signing;
#[cfg(feature = "node")]
mod spawner;
pub mod ssh_signer;
pub mod tenants;
#[cfg(feature = "node")]
pub mod trace;

pub use conclave_core::ports::manual_clock::ManualClock;
#[cfg(feature = "node")]
pub use disk::{SMALL_LOG, SimDisk};
pub use entropy::SeededEntropy;
#[cfg(feature = "node")]
pub use fatal::FatalErrorRecorder;
pub use seeded_rng::SeededRng;
#[cfg(feature = "node")]
pub use spawner::TaskSpawner;
