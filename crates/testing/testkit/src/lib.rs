//! Test implementations of the platform traits: a simulated disk, a manual clock, a spawner that runs threads as tasks,
//! and a recorder of fatal errors. All randomness comes from a seed.

#![allow(clippy::unwrap_used, clippy::panic)]

mod clock;
mod disk;
mod fatal;
pub mod generated_pages;
mod seeded_rng;
mod spawner;
pub mod trace;

pub use clock::ManualClock;
pub use disk::{SMALL_LOG, SimDisk};
pub use fatal::FatalErrorRecorder;
pub use seeded_rng::SeededRng;
pub use spawner::TaskSpawner;
