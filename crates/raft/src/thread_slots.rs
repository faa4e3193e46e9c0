//! Per-thread slots, used to batch the requests of one thread so that their results wake the thread only once.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Number of per-thread slots. Threads share a slot only if there are more threads than this.
pub(crate) const THREAD_SLOTS: usize = 16;

/// A fixed array of slots, one for each calling thread.
#[derive(Default)]
pub(crate) struct PerThreadSlots<T>([ThreadSlot<T>; THREAD_SLOTS]);

/// A mutex-protected value shared by the tasks that run on one thread.
#[derive(Default)]
pub(crate) struct ThreadSlot<T>(Arc<Mutex<T>>);

impl<T> Clone for ThreadSlot<T> {
    fn clone(&self) -> ThreadSlot<T> {
        ThreadSlot(self.0.clone())
    }
}

impl<T> PerThreadSlots<T> {
    /// Returns the current thread's slot.
    pub(crate) fn own(&self) -> &ThreadSlot<T> {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static OWN: usize = THREADS.fetch_add(1, Ordering::Relaxed) % THREAD_SLOTS);
        &self.0[OWN.with(|own| *own)]
    }
}

impl<T> ThreadSlot<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock()
    }
}
