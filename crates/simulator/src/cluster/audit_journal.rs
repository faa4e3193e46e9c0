//! Wraps a node's data-plane audit log to check that every response is preceded by its audit record.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_core::audit::journal::{AuditJournal, AuditOutcome, JournalBlocked, JournalRecord};
use conclave_storage::JournalFile;

/// A data-plane audit log on the node's simulated disk that counts the records of successful operations.
pub struct SimJournal {
    inner: Arc<JournalFile>,
    recorded: AtomicU64,
    answered: AtomicU64,
    /// Number of granted key uses, shared across all nodes and restarts.
    of_keys: Arc<AtomicU64>,
}

impl SimJournal {
    pub(super) fn new(inner: Arc<JournalFile>, of_keys: Arc<AtomicU64>) -> SimJournal {
        let (recorded, answered) = (AtomicU64::new(0), AtomicU64::new(0));
        SimJournal { inner, recorded, answered, of_keys }
    }

    /// Counts a successful response. Returns an error if there are now more responses than audit records.
    pub(super) fn answered(&self) -> Result<(), String> {
        let answered = self.answered.fetch_add(1, Ordering::SeqCst) + 1;
        let recorded = self.recorded.load(Ordering::SeqCst);
        if answered <= recorded {
            return Ok(());
        }
        Err(format!("{answered} operations were answered, {recorded} are recorded"))
    }
}

impl AuditJournal for SimJournal {
    fn append(&self, uses: &[JournalRecord]) -> Result<(), JournalBlocked> {
        self.inner.append(uses)?;
        let done = uses.iter().filter(|recorded| recorded.verdict == AuditOutcome::Ok);
        let of_keys = done.clone().filter(|recorded| recorded.key.is_some()).count();
        self.of_keys.fetch_add(of_keys as u64, Ordering::SeqCst);
        self.recorded.fetch_add(done.count() as u64, Ordering::SeqCst);
        Ok(())
    }

    fn is_blocked(&self) -> bool {
        self.inner.is_blocked()
    }
}
