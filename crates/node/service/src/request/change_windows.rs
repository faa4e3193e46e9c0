//! Limits the changes that one principal has on their way into the log. Every call of others waits until those are applied.

use conclave_core::ids::PrincipalId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The places in a window. A change takes one, and another for each [`PLACE_BYTES`].
const PLACES: usize = 64;
const PLACE_BYTES: usize = 512;

/// The window of each principal that is making changes through this node.
#[derive(Default)]
pub(super) struct ChangeWindows(Mutex<BTreeMap<PrincipalId, Weak<Semaphore>>>);

impl ChangeWindows {
    /// Waits until the window has room for a command of `bytes`. After `patience`, the command goes ahead without a place,
    /// so that its caller learns why the earlier ones do not finish.
    pub(super) async fn enter(
        &self,
        who: PrincipalId,
        bytes: usize,
        patience: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        let places = PLACES.min(1 + bytes / PLACE_BYTES) as u32;
        tokio::time::timeout(patience, self.of(who).acquire_many_owned(places)).await.ok()?.ok()
    }

    fn of(&self, who: PrincipalId) -> Arc<Semaphore> {
        let mut windows = self.0.lock();
        windows.get(&who).and_then(Weak::upgrade).unwrap_or_else(|| {
            let window = Arc::new(Semaphore::new(PLACES));
            windows.retain(|_, window| window.strong_count() > 0);
            windows.insert(who, Arc::downgrade(&window));
            window
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, poll};
    use uuid::Uuid;

    #[tokio::test(start_paused = true)]
    async fn a_full_window_holds_back_only_its_own_principal_and_only_for_a_while() {
        let (windows, second) = (ChangeWindows::default(), Duration::from_secs(1));
        let [noisy, quiet] = [1, 2].map(|number| PrincipalId(Uuid::from_u128(number)));
        let large = windows.enter(noisy, 1 << 20, second).await;

        assert!(windows.enter(quiet, 100, second).await.is_some());
        assert!(windows.enter(noisy, 100, second).await.is_none());

        let mut next = windows.enter(noisy, 100, second).boxed();
        assert!(poll!(&mut next).is_pending());
        drop(large);
        assert!(next.await.is_some());
    }
}
