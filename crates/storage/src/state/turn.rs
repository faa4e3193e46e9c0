//! A lock with an owned guard, which serializes changes to the state.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::sync::Arc;

/// A mutual exclusion lock whose guard, `Turn`, does not borrow from it.
#[derive(Clone, Default)]
pub(super) struct Turns {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    taken: Mutex<bool>,
    free: Condvar,
}

impl Turns {
    /// Blocks until the lock is free, then acquires it.
    pub(super) fn take(&self) -> Turn {
        let mut taken = self.inner.taken();
        while *taken {
            self.inner.free.wait(&mut taken);
        }
        *taken = true;
        drop(taken);
        Turn(self.inner.clone())
    }
}

impl Turns {
    /// Acquires the lock if it is free.
    pub(super) fn try_take(&self) -> Option<Turn> {
        let was_taken = std::mem::replace(&mut *self.inner.taken(), true);
        (!was_taken).then(|| Turn(self.inner.clone()))
    }
}

impl Inner {
    fn taken(&self) -> MutexGuard<'_, bool> {
        self.taken.lock()
    }
}

/// An owned guard that releases the state lock when dropped.
pub(super) struct Turn(Arc<Inner>);

impl Drop for Turn {
    fn drop(&mut self) {
        *self.0.taken() = false;
        self.0.free.notify_one();
    }
}
