//! What the tests of several crates share: a simulated disk, a manual clock, a spawner that runs threads as tasks, a
//! recorder of fatal errors, a fake gRPC server, and the [`scale`] of a run. All randomness comes from a seed.
//!
//! Tests: `.ci/test testkit`.

#![allow(clippy::unwrap_used, clippy::panic)]

mod disk;
mod entropy;
mod fatal;
pub mod generated_pages;
pub mod grpc;
pub mod scale;
mod seeded_rng;
pub mod signing;
mod spawner;
pub mod ssh_signer;
pub mod trace;

pub use conclave_core::ports::manual_clock::ManualClock;
pub use disk::{SMALL_LOG, SimDisk};
pub use entropy::SeededEntropy;
pub use fatal::FatalErrorRecorder;
pub use seeded_rng::SeededRng;
pub use spawner::TaskSpawner;
