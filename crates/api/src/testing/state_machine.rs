//! A state machine whose records are in memory.

use conclave_core::machine::apply::{TouchedRecords, apply};
use conclave_core::machine::entry::Entry;
use conclave_core::machine::outcome::Applied;
use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::MemoryRecords;
use std::sync::Arc;

#[derive(Clone, Default)]
pub struct MemoryStateMachine {
    pub records: Arc<MemoryRecords>,
    pub digest: StateDigest,
    /// The index of the last applied entry.
    pub index: u64,
}

impl MemoryStateMachine {
    /// Applies the next entry. The records are copied only while a snapshot shares them.
    pub fn apply(&mut self, entry: &Entry) -> (Applied, TouchedRecords) {
        self.index += 1;
        let records: &mut MemoryRecords = Arc::make_mut(&mut self.records);
        apply(records, &mut self.digest, self.index, entry)
    }
}
