//! Limits the changes that one principal has on their way into the log. Every call of others waits until those are applied.

use conclave_core::ids::PrincipalId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The places in a window. A change takes one, and another for each [`PLACE_BYTES`].
const PLACES: usize = 64;
const PLACE_BYTES: usize = 512;
/// While other principals use the node, a change takes this many times as many places.
const SHARED_WEIGHT: usize = 4;
/// For how long a node counts as shared after a call of another principal.
const SHARED_MS: u64 = 1_000;

/// The window of each principal that is making changes through this node.
#[derive(Default)]
pub(super) struct ChangeWindows {
    windows: Mutex<BTreeMap<PrincipalId, Weak<Semaphore>>>,
    /// The random half of the last caller's ID.
    last_caller: AtomicU64,
    shared_until_ms: AtomicU64,
}

impl ChangeWindows {
    /// Notes a call of any kind, at monotonic time `now_ms`.
    pub(super) fn note_call(&self, who: PrincipalId, now_ms: u64) {
        let (_, caller) = who.0.as_u64_pair();
        if self.last_caller.load(Relaxed) != caller {
            self.last_caller.store(caller, Relaxed);
            self.shared_until_ms.store(now_ms + SHARED_MS, Relaxed);
        }
    }

    /// Waits until the window has room for a command of `bytes`. After `patience`, the command goes ahead without a place,
    /// so that its caller learns why the earlier ones do not finish.
    pub(super) async fn enter(
        &self,
        who: PrincipalId,
        bytes: usize,
        now_ms: u64,
        patience: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        let weight = if now_ms < self.shared_until_ms.load(Relaxed) { SHARED_WEIGHT } else { 1 };
        let places = PLACES.min(weight * (1 + bytes / PLACE_BYTES)) as u32;
        tokio::time::timeout(patience, self.of(who).acquire_many_owned(places)).await.ok()?.ok()
    }

    fn of(&self, who: PrincipalId) -> Arc<Semaphore> {
        let mut windows = self.windows.lock();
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
        let large = windows.enter(noisy, 1 << 20, 0, second).await;

        assert!(windows.enter(quiet, 100, 0, second).await.is_some());
        assert!(windows.enter(noisy, 100, 0, second).await.is_none());

        let mut next = windows.enter(noisy, 100, 0, second).boxed();
        assert!(poll!(&mut next).is_pending());
        drop(large);
        assert!(next.await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_window_is_narrow_while_another_principal_calls() {
        let windows = ChangeWindows::default();
        let [noisy, quiet] = [1, 2].map(|number| PrincipalId(Uuid::from_u128(number)));
        let admitted = |now_ms| {
            windows.note_call(noisy, now_ms);
            let enter = || windows.enter(noisy, 100, now_ms, Duration::from_secs(1)).now_or_never();
            std::iter::from_fn(enter).collect::<Vec<_>>().len()
        };

        windows.note_call(quiet, 0);
        assert_eq!([0, 999, 1_000].map(admitted), [16, 16, 64]);
    }
}
