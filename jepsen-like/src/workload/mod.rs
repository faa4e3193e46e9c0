//! Client workloads, and the checks of the results that they observe.

pub mod continuous_writer;
pub mod encrypting;
pub mod expected_state;
pub mod history_check;
pub mod lifecycle;
pub mod paused_follower;
pub mod revocation;
pub mod round_trips;

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::failure::Result;

/// Runs a future to completion on a new single-threaded runtime on the current thread.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

/// Guard that increments a gauge of in-flight calls and decrements it on drop.
pub(crate) struct InFlightCallGuard<'a>(&'a AtomicUsize);

impl<'a> InFlightCallGuard<'a> {
    pub(crate) fn enter(gauge: &'a AtomicUsize) -> InFlightCallGuard<'a> {
        gauge.fetch_add(1, Ordering::SeqCst);
        InFlightCallGuard(gauge)
    }
}

impl Drop for InFlightCallGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}
