//! Wraps a node's data-plane audit log to check that every response is preceded by its audit record.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_core::audit::journal::{
    AuditLogUnwritable, AuditOutcome, DataPlaneLog, DataPlaneRecord,
};
use conclave_storage::WorkerAuditJournal;

/// A data-plane audit log on the node's simulated disk that counts the records of successful operations.
pub struct CountingAuditJournal {
    inner: Arc<WorkerAuditJournal>,
    recorded: AtomicU64,
    answered: AtomicU64,
    /// Number of granted key uses, shared across all nodes and restarts.
    of_keys: Arc<AtomicU64>,
}

impl CountingAuditJournal {
    pub(super) fn new(
        inner: Arc<WorkerAuditJournal>,
        of_keys: Arc<AtomicU64>,
    ) -> CountingAuditJournal {
        let (recorded, answered) = (AtomicU64::new(0), AtomicU64::new(0));
        CountingAuditJournal { inner, recorded, answered, of_keys }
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

impl DataPlaneLog for CountingAuditJournal {
    fn append(&self, uses: &[DataPlaneRecord]) -> Result<(), AuditLogUnwritable> {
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
