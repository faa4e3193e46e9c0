//! A clock that tests advance manually.
//!
//! It is here because the fakes in `service` and `api` are part of debug builds, and so cannot import the test kit.

use std::sync::atomic::{AtomicU64, Ordering};

use uuid::Uuid;

use super::platform::Clock;

/// A wall clock and a monotonic clock that tests control. By default, both start at zero.
#[derive(Debug, Default)]
pub struct ManualClock {
    wall_ms: AtomicU64,
    elapsed_ms: AtomicU64,
    boots: AtomicU64,
}

impl ManualClock {
    /// Creates a clock whose wall time starts at `wall_ms`.
    pub fn at(wall_ms: u64) -> ManualClock {
        ManualClock { wall_ms: AtomicU64::new(wall_ms), ..ManualClock::default() }
    }

    /// Moves both clocks forward.
    pub fn advance_ms(&self, ms: u64) {
        self.wall_ms.fetch_add(ms, Ordering::SeqCst);
        self.elapsed_ms.fetch_add(ms, Ordering::SeqCst);
    }

    /// Simulates a reboot: the monotonic clock restarts at zero and the boot id changes.
    pub fn restart(&self) {
        self.elapsed_ms.store(0, Ordering::SeqCst);
        self.boots.fetch_add(1, Ordering::SeqCst);
    }

    /// Sets the wall clock alone, as an operator or a bad time server would.
    pub fn set_wall_ms(&self, ms: u64) {
        self.wall_ms.store(ms, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn wall_ms(&self) -> u64 {
        self.wall_ms.load(Ordering::SeqCst)
    }

    fn elapsed_ms(&self) -> u64 {
        self.elapsed_ms.load(Ordering::SeqCst)
    }

    fn boot(&self) -> Option<Uuid> {
        Some(Uuid::from_u128(self.boots.load(Ordering::SeqCst).into()))
    }
}
