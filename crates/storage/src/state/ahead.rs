//! Reading ahead in queues.
//!
//! Each command removes the oldest audit record, event and remembered request, and reads them first: the digest needs
//! them. The next command wants their neighbours, so they are read together, with one search of the file.

use std::ops::Bound;

use conclave_core::records::{Record, Table};

use super::ReadTxn;
use super::overlay::is_empty;

/// Records that are read at once, at most. What a batch does not use was read in vain.
const MOST: usize = 32;

/// Whether the keys of a table end with a number of eight bytes, and its records go in that order.
pub(super) fn is_queue(table: Table) -> bool {
    matches!(table, Table::Audit | Table::Events | Table::RequestOrder)
}

/// Records of one table of one committed state that follow each other without a gap.
#[derive(Default)]
pub(super) struct Ahead {
    records: Vec<Record>,
    /// Whether the last of them was asked for. Only then are more read the next time.
    is_used_up: bool,
}

impl Ahead {
    /// The value under `key`.
    pub(super) fn get(&mut self, state: &ReadTxn, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        // Not beyond the end of this queue: the next one may begin with many records that were removed.
        let mut end = key.to_vec();
        end[key.len().saturating_sub(8)..].fill(0xff);
        let (found, value) =
            self.first(state, table, Bound::Included(key), Bound::Included(&end))?;
        (found == key).then(|| value.clone())
    }

    /// The first record inside the bounds.
    pub(super) fn first(
        &mut self,
        state: &ReadTxn,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Option<&Record> {
        let at = self.position(from).unwrap_or_else(|| {
            let count = if self.is_used_up { (2 * self.records.len()).clamp(1, MOST) } else { 1 };
            self.records = state.iter(table, from, to).take(count).collect();
            0
        });
        self.is_used_up = at + 1 >= self.records.len();
        let is_inside = |(key, _): &&Record| !is_empty(Bound::Included(key), to);
        self.records.get(at).filter(is_inside)
    }

    /// Where the first record from there on is, if these records tell.
    fn position(&self, from: Bound<&[u8]>) -> Option<usize> {
        let (Bound::Included(start) | Bound::Excluded(start)) = from else { return None };
        let is_before = |(key, _): &Record| is_empty(from, Bound::Included(key));
        let at = self.records.partition_point(is_before);
        (self.records.first()?.0.as_slice() <= start && at < self.records.len()).then_some(at)
    }
}
