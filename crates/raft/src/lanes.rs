//! Something for each thread that calls: what its callers wait for comes to all of them at once, and wakes it once.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Threads share a lane only if there are more of them.
pub(crate) const LANES: usize = 16;

/// The lanes of one member.
#[derive(Default)]
pub(crate) struct Lanes<T>([Lane<T>; LANES]);

/// What the callers of one thread share.
#[derive(Default)]
pub(crate) struct Lane<T>(Arc<Mutex<T>>);

impl<T> Clone for Lane<T> {
    fn clone(&self) -> Lane<T> {
        Lane(self.0.clone())
    }
}

impl<T> Lanes<T> {
    /// The one of the thread that asks.
    pub(crate) fn own(&self) -> &Lane<T> {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static OWN: usize = THREADS.fetch_add(1, Ordering::Relaxed) % LANES);
        &self.0[OWN.with(|own| *own)]
    }
}

impl<T> Lane<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock()
    }
}
