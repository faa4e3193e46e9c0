//! The write transaction that applies a batch of log entries.

use std::array;
use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::Bound;

use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::{Record, Records, RecordsRead, Table};
use foldhash::fast::FixedState;

use super::dropped::DroppedSegments;
use super::lock::StateLockGuard;
use super::overlay::{BatchChanges, LiveKeyLowerBounds, MergedRecords, change_of, is_empty};
use super::{ReadTxn, StateFile};

/// A write transaction for one batch of log entries. It reads its own writes, which are invisible to other readers
/// until [`ApplyTxn::commit`]. Dropping the transaction aborts it.
pub struct ApplyTxn {
    base: ReadTxn,
    seen: RefCell<RecordReadCache>,
    ranges: RefCell<HashMap<RangeCacheKey, Vec<Record>, FixedState>>,
    fronts: RefCell<LiveKeyLowerBounds>,
    changes: BatchChanges,
    dropped: DroppedSegments,
    state: StateFile,
    turn: StateLockGuard,
}

/// Per-table cache of reads from the committed state. Entries in a batch often read the same records repeatedly, and
/// each read would otherwise repeat the lookup and the checksum verification.
type RecordReadCache = [HashMap<Vec<u8>, Option<Vec<u8>>, FixedState>; Table::ALL.len()];

/// Key of the range read cache: table, lower bound, upper bound and record limit.
type RangeCacheKey = (Table, Bound<Vec<u8>>, Bound<Vec<u8>>, usize);

impl ApplyTxn {
    pub(super) fn new(state: StateFile, turn: StateLockGuard) -> Self {
        let base = state.read();
        let fronts = RefCell::new(base.version.overlay.fronts().clone());
        let seen = RefCell::new(array::from_fn(|_| HashMap::default()));
        let (ranges, changes, dropped) = Default::default();
        Self { base, seen, ranges, fronts, changes, dropped, state, turn }
    }

    /// Returns the applied-state metadata record `name` as it was before this transaction.
    pub fn meta(&self, name: &str) -> Option<Vec<u8>> {
        self.base.meta(name)
    }

    /// Atomically publishes the changes together with the `applied` metadata records. They are not durable until
    /// [`super::StateFile::sync`].
    pub fn commit(self, applied: &[(&str, Vec<u8>)]) {
        let Self { base, changes, dropped, state, turn, fronts, seen: _, ranges: _ } = self;
        state.replace(&base, &changes, dropped, applied, fronts.into_inner());
        drop(turn);
    }

    /// Discards the changes.
    pub fn abort(self) {
        drop(self);
    }

    fn change(&self, table: Table, key: &[u8]) -> Option<&Option<Vec<u8>>> {
        self.changes.get(&table)?.get(key)
    }

    fn get_committed(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        let seen = &mut self.seen.borrow_mut()[usize::from(table.number())];
        if let Some(found) = seen.get(key) {
            return found.clone();
        }
        let found = self.base.get(table, key);
        seen.insert(key.to_vec(), found.clone());
        found
    }

    fn records(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        if is_empty(from, to) {
            return Vec::new();
        }
        let is_kept = |key: &[u8]| !self.dropped.hides(table, key);
        let base = || self.base.iter(table, from, to).filter(|(key, _)| is_kept(key));
        if let Some(changes) = self.changes.get(&table) {
            let changes = changes.range::<[u8], _>((from, to)).map(change_of);
            let changes = changes.filter(|(key, _)| is_kept(key));
            return MergedRecords::new(base(), changes).take(limit).collect();
        }
        // Cache range reads: every command reads its caller's roles.
        let place = (table, from.map(<[u8]>::to_vec), to.map(<[u8]>::to_vec), limit);
        let found = || base().take(limit).collect();
        self.ranges.borrow_mut().entry(place).or_insert_with(found).clone()
    }
}

impl RecordsRead for ApplyTxn {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        if self.dropped.hides(table, key) {
            return None;
        }
        match self.change(table, key) {
            Some(change) => change.clone(),
            None => self.get_committed(table, key),
        }
    }

    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        if from != Bound::Unbounded {
            return self.records(table, from, to, limit);
        }
        let front = self.fronts.borrow().of(table).cloned();
        let from = front.as_deref().map_or(Bound::Unbounded, Bound::Included);
        let found = self.records(table, from, to, limit);
        if let Some((first, _)) = found.first() {
            self.fronts.borrow_mut().found(table, first);
        }
        found
    }
}

impl Records for ApplyTxn {
    fn put(&mut self, table: Table, key: &[u8], value: Vec<u8>) {
        self.fronts.get_mut().wrote(table, key);
        self.changes.entry(table).or_default().insert(key.to_vec(), Some(value));
    }

    fn delete(&mut self, table: Table, key: &[u8]) {
        self.changes.entry(table).or_default().insert(key.to_vec(), None);
    }

    fn replace(&mut self, table: Table, key: &[u8], new: Option<Vec<u8>>) -> Option<Vec<u8>> {
        if new.is_some() {
            self.fronts.get_mut().wrote(table, key);
        }
        let changed = self.changes.entry(table).or_default().insert(key.to_vec(), new);
        // Move the old value out of the cache, since later reads will see the new one.
        let seen = || self.seen.get_mut()[usize::from(table.number())].remove(key);
        changed.or_else(seen).unwrap_or_else(|| self.base.get(table, key))
    }

    fn drop_segment(&mut self, table: Table, last: &[u8], _: StateDigest) {
        self.dropped.add(table, last);
        self.ranges.get_mut().retain(|(of, ..), _| *of != table);
    }
}
