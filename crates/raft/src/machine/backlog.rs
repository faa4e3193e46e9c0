//! The entries that a member knows of and has not applied. While there are many, checks of its files wait.

use conclave_storage::LogFile;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Only a member that catches up has this many: it is a second of commands at full load.
pub(super) const LONG: u64 = 5_000;
/// It has caught up when no more than this many are left.
const SHORT: u64 = LONG / 10;
/// A check waits no longer than this. A failing disk or a lying leader can keep a member behind for ever, and then
/// the check matters most.
pub(super) const PATIENCE: Duration = Duration::from_secs(300);

/// Tells one check whether it should wait.
pub(crate) struct Backlog {
    log: LogFile,
    applied: watch::Receiver<Option<u64>>,
    /// How far a leader has said that the log is committed: it sends a member that is far behind only a little at a time.
    heard: Arc<AtomicU64>,
    waits_until: Instant,
}

impl Backlog {
    /// For a check that is due now.
    pub(crate) fn new(
        log: LogFile,
        applied: watch::Receiver<Option<u64>>,
        heard: Arc<AtomicU64>,
    ) -> Backlog {
        Backlog { log, applied, heard, waits_until: Instant::now() + PATIENCE }
    }

    /// Whether the check should wait, because the member is catching up.
    pub(crate) fn goes_first(&self) -> bool {
        Instant::now() < self.waits_until && self.entries() >= LONG
    }

    /// Waits until the check may run; false if the member stops before.
    pub(super) async fn wait(&mut self) -> bool {
        while self.entries() > SHORT {
            tokio::select! {
                biased;
                applied = self.applied.changed() => if applied.is_err() { return false },
                () = sleep_until(self.waits_until) => break,
            }
        }
        true
    }

    fn entries(&self) -> u64 {
        let last = self.log.last_index().unwrap_or(0).max(self.heard.load(Ordering::Relaxed));
        last.saturating_sub(self.applied.borrow().unwrap_or(0))
    }
}
