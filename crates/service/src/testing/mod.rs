//! Fakes of a node's ports, for tests.

#![allow(missing_docs, clippy::unwrap_used, clippy::panic, clippy::new_without_default)]

mod clock;
mod entropy;
mod journal;
mod permits;

pub use clock::{ManualClock, START_MS};
pub use entropy::SeededEntropy;
pub use journal::FakeJournal;
pub use permits::permit;
