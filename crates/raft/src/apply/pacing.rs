//! Delays entries that no caller is waiting for, so that they are applied in fewer, larger batches.
//!
//! Each batch wakes the applier, runs on cold CPU caches and costs a transaction. On a follower without clients, that
//! overhead would exceed the cost of the entries. Entries that arrive slowly are applied at once.

use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// Pause allowed per entry of the previous batch. Entries that arrive further apart than this never wait.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(3);
/// Maximum pause between two batches.
const MAX_APPLY_PAUSE: Duration = Duration::from_millis(20);

/// Returns how long the next batch may be delayed after a batch of `entries`, if no caller is waiting for it.
pub(crate) fn pause_after(entries: u64) -> Duration {
    PAUSE_PER_ENTRY.saturating_mul(u32::try_from(entries).unwrap_or(u32::MAX)).min(MAX_APPLY_PAUSE)
}

/// The highest log index that a caller is waiting to see applied.
#[derive(Clone, Default)]
pub(super) struct HighestAwaitedIndex(watch::Sender<Option<u64>>);

impl HighestAwaitedIndex {
    /// Requests that all entries up to `index` be applied without delay.
    pub(super) fn raise(&self, index: u64) {
        self.0.send_if_modified(|wanted| {
            let is_higher = Some(index) > *wanted;
            *wanted = Some(index).max(*wanted);
            is_higher
        });
    }
}

/// Decides when the applier starts its next batch.
pub(super) struct ApplyPacer {
    wanted: watch::Receiver<Option<u64>>,
    /// Start time of the last batch, and the applied index before that batch.
    last: (Instant, Option<u64>),
}

impl ApplyPacer {
    pub(super) fn new(wanted: &HighestAwaitedIndex, applied: Option<u64>) -> Self {
        Self { wanted: wanted.0.subscribe(), last: (Instant::now(), applied) }
    }

    /// Waits until the next batch is due, or until a caller is waiting for an index above `applied`.
    pub(super) async fn turn(&mut self, applied: Option<u64>) {
        let (begun, before) = self.last;
        let due = begun + pause_after(applied.unwrap_or(0).saturating_sub(before.unwrap_or(0)));
        if Instant::now() < due {
            // Start the batch whether the wait timed out or a caller needs it.
            let _ = timeout_at(due, self.wanted.wait_for(|wanted| *wanted > applied)).await;
        }
        self.last = (Instant::now(), applied);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn batches_wait_only_under_load_and_while_nobody_else_does() {
        let wanted = HighestAwaitedIndex::default();
        let mut pace = ApplyPacer::new(&wanted, Some(1));
        let mut waits_ms = async |applied| {
            let begun = Instant::now();
            pace.turn(Some(applied)).await;
            begun.elapsed().as_millis()
        };
        assert_eq!(waits_ms(1).await, 0, "the first batch");
        tokio::time::sleep(PAUSE_PER_ENTRY).await;
        assert_eq!(waits_ms(2).await, 0, "entries come slowly");
        assert_eq!(waits_ms(4).await, 6);
        assert_eq!(waits_ms(100).await, 20);
        wanted.raise(201);
        wanted.raise(150);
        assert_eq!(waits_ms(200).await, 0, "somebody waits for more");
        let reader = async {
            tokio::time::sleep(Duration::from_millis(7)).await;
            wanted.raise(301);
        };
        assert_eq!(tokio::join!(waits_ms(300), reader).0, 7, "somebody comes meanwhile");
    }
}
