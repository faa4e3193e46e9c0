//! The apply backlog: entries that a member knows of but has not applied. File checks wait while it is long.

use conclave_storage::LogFile;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Backlog length (entries) from which a member counts as catching up: one second of writes at full load.
pub(super) const LONG_BACKLOG: u64 = 5_000;
/// A member has caught up once its backlog is at most this many entries.
const SHORT_BACKLOG: u64 = LONG_BACKLOG / 10;
/// Maximum time that an integrity check is postponed. A failing disk or a malicious leader can keep a member behind
/// forever, which is when the check matters most.
pub(super) const MAX_CHECK_DELAY: Duration = Duration::from_secs(300);

/// Decides whether an integrity check should be postponed because the member has many entries to apply.
pub(crate) struct ApplyBacklogCheck {
    log: LogFile,
    applied: watch::Receiver<Option<u64>>,
    /// The commit index last reported by a leader. The local log understates the backlog while catching up.
    heard: Arc<AtomicU64>,
    waits_until: Instant,
}

impl ApplyBacklogCheck {
    /// Creates the backlog monitor for an integrity check that is due now.
    pub(crate) fn new(
        log: LogFile,
        applied: watch::Receiver<Option<u64>>,
        heard: Arc<AtomicU64>,
    ) -> Self {
        Self { log, applied, heard, waits_until: Instant::now() + MAX_CHECK_DELAY }
    }

    /// Whether the check should wait, because the member is catching up.
    pub(crate) fn should_postpone_check(&self) -> bool {
        Instant::now() < self.waits_until && self.entries() >= LONG_BACKLOG
    }

    /// Waits until the backlog is short or the maximum delay has passed. Returns false if the member stops first.
    pub(super) async fn wait(&mut self) -> bool {
        while self.entries() > SHORT_BACKLOG {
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
