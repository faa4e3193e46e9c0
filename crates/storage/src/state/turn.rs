//! Who may change the state: one at a time.

use parking_lot::{Condvar, Mutex, MutexGuard};
use std::sync::Arc;

/// Gives turns.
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
    /// Waits for the end of the turn before.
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
    /// A turn, if nobody has one.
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

/// The exclusive right to change the state, until it is dropped.
pub(super) struct Turn(Arc<Inner>);

impl Drop for Turn {
    fn drop(&mut self) {
        *self.0.taken() = false;
        self.0.free.notify_one();
    }
}
