//! Bulk-loads a complete state into the state file of a stopped node.

use conclave_core::state::record_store::{Record, Records, RecordsRead, Table};
use conclave_storage::{ApplyTxn, StateFile};
use std::ops::Bound;

/// Number of record changes buffered in memory before they are committed and synced to the file.
const CHANGES_PER_SYNC: usize = 50_000;

/// Records that are committed in batches, so that memory does not grow with the state. The state is not valid until
/// [`crate::restore::force_new_cluster::OfflineNodeFiles::begin_converted`] has run.
pub struct BulkRecordWriter {
    state: StateFile,
    /// `None` only while one transaction replaces another.
    open: Option<ApplyTxn>,
    changes: usize,
}

impl BulkRecordWriter {
    pub(crate) fn new(state: StateFile) -> Self {
        Self { open: Some(state.begin()), state, changes: 0 }
    }

    /// Commits the last batch.
    pub fn finish(mut self) {
        self.commit();
    }

    fn commit(&mut self) {
        if let Some(batch) = self.open.take() {
            batch.commit(&[]);
            self.state.sync();
        }
    }

    fn reading(&self) -> &ApplyTxn {
        self.open.as_ref().expect("a transaction is open between calls")
    }

    fn writing(&mut self) -> &mut ApplyTxn {
        self.changes += 1;
        if self.changes.is_multiple_of(CHANGES_PER_SYNC) {
            self.commit();
        }
        self.open.get_or_insert_with(|| self.state.begin())
    }
}

impl RecordsRead for BulkRecordWriter {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.reading().get(table, key)
    }

    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        self.reading().range(table, from, to, limit)
    }
}

impl Records for BulkRecordWriter {
    fn put(&mut self, table: Table, key: &[u8], value: Vec<u8>) {
        self.writing().put(table, key, value);
    }

    fn delete(&mut self, table: Table, key: &[u8]) {
        self.writing().delete(table, key);
    }
}
