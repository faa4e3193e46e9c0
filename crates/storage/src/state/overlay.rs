//! The in-memory overlay of changes committed since the last sync.

use std::array;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use conclave_core::mutants::Mutant;
use conclave_core::state::record_store::Table;

use super::dropped::DroppedSegments;
use super::sorted_runs::{RecordChange, SortedRuns};

/// The changes of one batch of entries: the new value of each record, or `None` if it was removed.
pub(super) type BatchChanges = BTreeMap<Table, BTreeMap<Vec<u8>, Option<Vec<u8>>>>;

/// Converts an entry of [`BatchChanges`] to a borrowed `RecordChange`.
pub(super) fn change_of<'a>((key, value): (&'a Vec<u8>, &'a Option<Vec<u8>>)) -> RecordChange<'a> {
    (key, value.as_deref())
}

/// Unsynced changes layered over the state file. Clones are cheap and unaffected by later commits.
#[derive(Clone)]
pub(super) struct UnsyncedOverlay {
    tables: [SortedRuns; Table::ALL.len()],
    dropped: Arc<DroppedSegments>,
    /// All applied-state metadata records, including those already in the file.
    applied: Arc<BTreeMap<String, Vec<u8>>>,
    /// Commits since the last sync.
    commits: u64,
    fronts: LiveKeyLowerBounds,
}

impl UnsyncedOverlay {
    /// Creates an empty overlay over a file with the given applied-state metadata.
    pub(super) fn new(applied: BTreeMap<String, Vec<u8>>) -> Self {
        let tables = array::from_fn(|_| SortedRuns::default());
        Self {
            tables,
            dropped: Arc::default(),
            applied: Arc::new(applied),
            commits: 0,
            fronts: LiveKeyLowerBounds::default(),
        }
    }

    /// Whether nothing was committed since the last sync.
    pub(super) fn is_synced(&self) -> bool {
        self.commits == 0
    }

    /// Returns the number of record changes held in the overlay.
    pub(super) fn records(&self) -> usize {
        self.tables.iter().map(SortedRuns::len).sum()
    }

    /// Adds the changes of a batch.
    pub(super) fn commit(
        &mut self,
        changes: &BatchChanges,
        dropped: DroppedSegments,
        applied: &[(&str, Vec<u8>)],
        fronts: LiveKeyLowerBounds,
    ) {
        for (table, records) in changes {
            self.tables[usize::from(table.number())].add(records.iter().map(change_of));
        }
        if !dropped.is_empty() {
            Arc::make_mut(&mut self.dropped).extend(dropped);
        }
        if !applied.is_empty() {
            let named = applied.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
            Arc::make_mut(&mut self.applied).extend(named);
        }
        self.commits += 1;
        self.fronts = fronts;
    }

    /// Returns the dropped segments. [`Self::get`] and [`Self::range`] do not take them into account.
    pub(super) fn dropped(&self) -> &DroppedSegments {
        &self.dropped
    }

    /// Returns the known lower bound on the keys of each table.
    pub(super) fn fronts(&self) -> &LiveKeyLowerBounds {
        &self.fronts
    }

    /// Returns an empty overlay to layer on top of this one, keeping the metadata and the tables' lower bounds.
    pub(super) fn next(&self) -> Self {
        let fronts = self.fronts.clone();
        Self { fronts, ..Self::new((*self.applied).clone()) }
    }

    /// Returns the latest change to a record, or `None` if the overlay has none.
    pub(super) fn get(&self, table: Table, key: &[u8]) -> Option<RecordChange<'_>> {
        self.of(table).get(key)
    }

    /// Iterates over the latest change to each key within the bounds, in ascending order.
    pub(super) fn range<'a>(
        &'a self,
        table: Table,
        from: Bound<&'a [u8]>,
        to: Bound<&'a [u8]>,
    ) -> impl Iterator<Item = RecordChange<'a>> {
        self.of(table).range(from, to)
    }

    /// Returns the applied-state metadata records.
    pub(super) fn applied(&self) -> &BTreeMap<String, Vec<u8>> {
        &self.applied
    }

    fn of(&self, table: Table) -> &SortedRuns {
        &self.tables[usize::from(table.number())]
    }
}

/// A lower bound on the live keys of each table, where one is known.
///
/// Tables used as queues delete from the front, and until the next sync each deleted record stays in the file, with a
/// tombstone in the overlay. The bound lets a scan from the start of the table skip them.
#[derive(Clone)]
pub(super) struct LiveKeyLowerBounds([Option<Vec<u8>>; Table::ALL.len()]);

impl Default for LiveKeyLowerBounds {
    fn default() -> Self {
        Self(array::from_fn(|_| None))
    }
}

impl LiveKeyLowerBounds {
    /// Returns the key at which a scan with no lower bound can start, if known.
    pub(super) fn of(&self, table: Table) -> Option<&Vec<u8>> {
        self.0[usize::from(table.number())].as_ref()
    }

    /// Sets the table's lower bound to `key`, the first record found by a scan from the start.
    pub(super) fn found(&mut self, table: Table, key: &[u8]) {
        self.0[usize::from(table.number())] = Some(key.to_vec());
    }

    /// Lowers the table's bound if the newly written `key` is below it.
    pub(super) fn wrote(&mut self, table: Table, key: &[u8]) {
        if Mutant::StaleFront.active() {
            return;
        }
        let front = &mut self.0[usize::from(table.number())];
        if front.as_ref().is_some_and(|front| key < front.as_slice()) {
            *front = Some(key.to_vec());
        }
    }
}

/// Iterator that merges base records with the changes layered over them, in ascending key order.
pub(super) struct MergedRecords<B: Iterator, C: Iterator> {
    base: std::iter::Peekable<B>,
    changes: std::iter::Peekable<C>,
}

impl<'a, B, C> MergedRecords<B, C>
where
    B: Iterator<Item = conclave_core::state::record_store::Record>,
    C: Iterator<Item = RecordChange<'a>>,
{
    pub(super) fn new(base: B, changes: C) -> MergedRecords<B, C> {
        MergedRecords { base: base.peekable(), changes: changes.peekable() }
    }
}

impl<'a, B, C> Iterator for MergedRecords<B, C>
where
    B: Iterator<Item = conclave_core::state::record_store::Record>,
    C: Iterator<Item = RecordChange<'a>>,
{
    type Item = conclave_core::state::record_store::Record;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some((changed, _)) = self.changes.peek() else {
                return self.base.next();
            };
            if self.base.peek().is_some_and(|(key, _)| key.as_slice() < *changed) {
                return self.base.next();
            }
            // The change shadows the base record with the same key, if there is one.
            self.base.next_if(|(key, _)| key == changed);
            if let Some((key, Some(value))) = self.changes.next() {
                return Some((key.to_vec(), value.to_vec()));
            }
        }
    }
}

/// Returns whether the bounds describe an empty range. A reversed range counts as empty here, whereas redb and ordered
/// maps treat it as an error.
pub(super) fn is_empty(from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    match (from, to) {
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (
            Bound::Included(from) | Bound::Excluded(from),
            Bound::Included(to) | Bound::Excluded(to),
        ) => from >= to,
        _ => false,
    }
}
