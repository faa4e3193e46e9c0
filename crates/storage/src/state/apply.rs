//! The transaction of a batch of entries.

use std::array;
use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;
use std::ops::Bound;

use conclave_core::records::{Record, Records, RecordsRead, Table};
use foldhash::fast::FixedState;

use super::overlay::{Changes, Fronts, Merged, change_of, is_empty};
use super::turn::Turn;
use super::{ReadTxn, StateFile};

/// The changes of one batch of entries over the state before it. It reads its own writes; nobody
/// else sees any before [`ApplyTxn::commit`]. Dropping it aborts it.
pub struct ApplyTxn {
    base: ReadTxn,
    seen: RefCell<Seen>,
    ranges: RefCell<HashMap<Place, Vec<Record>, FixedState>>,
    fronts: RefCell<Fronts>,
    changes: Changes,
    state: StateFile,
    turn: Turn,
}

/// What was read from the committed state: an entry asks for the same record several times, and so do those that
/// follow it, and each time it would be looked for and its check computed.
type Seen = [HashMap<Vec<u8>, Option<Vec<u8>>, FixedState>; Table::ALL.len()];

/// A range of a table, and how many records of it are asked for.
type Place = (Table, Bound<Vec<u8>>, Bound<Vec<u8>>, usize);

impl ApplyTxn {
    pub(super) fn new(state: StateFile, turn: Turn) -> ApplyTxn {
        let base = state.read();
        let fronts = RefCell::new(base.version.overlay.fronts().clone());
        let seen = RefCell::new(array::from_fn(|_| HashMap::default()));
        let ranges = RefCell::default();
        ApplyTxn { base, seen, ranges, fronts, changes: Changes::new(), state, turn }
    }

    /// The applied record with this name as it was before this transaction.
    pub fn meta(&self, name: &str) -> Option<Vec<u8>> {
        self.base.meta(name)
    }

    /// Makes the changes and these applied records visible, in one step. Not durable:
    /// [`super::StateFile::sync`] does that.
    pub fn commit(self, applied: &[(&str, Vec<u8>)]) {
        let ApplyTxn { base, changes, state, turn, fronts, seen: _, ranges: _ } = self;
        state.replace(&base, &changes, applied, fronts.into_inner());
        drop(turn);
    }

    /// Forgets the changes.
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
        let base = || self.base.iter(table, from, to);
        if let Some(changes) = self.changes.get(&table) {
            let changes = changes.range::<[u8], _>((from, to)).map(change_of);
            return Merged::new(base(), changes).take(limit).collect();
        }
        // Each command of a caller reads its roles.
        let place = (table, from.map(<[u8]>::to_vec), to.map(<[u8]>::to_vec), limit);
        let found = || base().take(limit).collect();
        self.ranges.borrow_mut().entry(place).or_insert_with(found).clone()
    }
}

impl RecordsRead for ApplyTxn {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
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
        // Nobody will ask for the old value again.
        let seen = || self.seen.get_mut()[usize::from(table.number())].remove(key);
        changed.or_else(seen).unwrap_or_else(|| self.base.get(table, key))
    }
}

impl fmt::Debug for ApplyTxn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApplyTxn")
    }
}
