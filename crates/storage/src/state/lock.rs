//! A lock with an owned guard, which serializes changes to the state.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::sync::Arc;

/// A mutual exclusion lock whose guard, `StateLockGuard`, does not borrow from it.
#[derive(Clone, Default)]
pub(super) struct StateLock {
    inner: Arc<StateLockFlag>,
}

#[derive(Default)]
struct StateLockFlag {
    taken: Mutex<bool>,
    free: Condvar,
}

impl StateLock {
    /// Blocks until the lock is free, then acquires it.
    pub(super) fn take(&self) -> StateLockGuard {
        let mut taken = self.inner.taken();
        while *taken {
            self.inner.free.wait(&mut taken);
        }
        *taken = true;
        drop(taken);
        StateLockGuard(self.inner.clone())
    }
}

impl StateLock {
    /// Acquires the lock if it is free.
    pub(super) fn try_take(&self) -> Option<StateLockGuard> {
        let was_taken = std::mem::replace(&mut *self.inner.taken(), true);
        (!was_taken).then(|| StateLockGuard(self.inner.clone()))
    }
}

impl StateLockFlag {
    fn taken(&self) -> MutexGuard<'_, bool> {
        self.taken.lock()
    }
}

/// An owned guard that releases the state lock when dropped.
pub(super) struct StateLockGuard(Arc<StateLockFlag>);

impl Drop for StateLockGuard {
    fn drop(&mut self) {
        *self.0.taken() = false;
        self.0.free.notify_one();
    }
}
