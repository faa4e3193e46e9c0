//! Dropped queue segments that are not synced yet: one marker per queue, instead of a tombstone per record.

use conclave_core::state::record_store::Table;
use std::collections::BTreeMap;

/// For each queue, by its key prefix, the last key that was dropped. Such keys are never written again, so a marker hides
/// them in every layer of the state, older or newer.
#[derive(Clone, Default)]
pub(super) struct DroppedSegments(BTreeMap<Table, BTreeMap<Vec<u8>, Vec<u8>>>);

impl DroppedSegments {
    /// Notes that a queue has lost its records up to `last`, which must be above its earlier markers.
    pub(super) fn add(&mut self, table: Table, last: &[u8]) {
        let queue = table.queue_of(last).expect("only queues are dropped by the segment");
        self.0.entry(table).or_default().insert(queue.to_vec(), last.to_vec());
    }

    /// Adds the markers of a later batch.
    pub(super) fn extend(&mut self, later: Self) {
        for (table, queues) in later.0 {
            self.0.entry(table).or_default().extend(queues);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn hides(&self, table: Table, key: &[u8]) -> bool {
        let last = table.queue_of(key).and_then(|queue| self.0.get(&table)?.get(queue));
        last.is_some_and(|last| key <= last.as_slice())
    }

    /// Returns the table and the inclusive key range of each marker.
    pub(super) fn ranges(&self) -> impl Iterator<Item = (Table, &[u8], &[u8])> {
        self.0.iter().flat_map(|(table, queues)| {
            queues.iter().map(|(queue, last)| (*table, queue.as_slice(), last.as_slice()))
        })
    }
}
