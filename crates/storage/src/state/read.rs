//! Read transactions on the committed state.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use conclave_core::mutants::Mutant;
use conclave_core::ports::platform::Clock;
use conclave_core::state::record_store::{Record, RecordsRead, Table};

use super::on_disk::{OnDiskState, RecordWithRedbKey};
use super::overlay::{MergedRecords, UnsyncedOverlay, is_empty};
use super::sorted_runs::RecordChange;
use crate::tables;

/// A committed state in three layers: the file, the changes being synced (`frozen`), and later commits.
pub(super) struct StateVersion {
    pub(super) base: Arc<OnDiskState>,
    pub(super) frozen: Option<Arc<UnsyncedOverlay>>,
    pub(super) overlay: UnsyncedOverlay,
}

impl StateVersion {
    /// Returns the latest unsynced change to a record, or `None` if there is none.
    fn change(&self, table: Table, key: &[u8]) -> Option<RecordChange<'_>> {
        let frozen = || self.frozen().and_then(|frozen| frozen.get(table, key));
        self.overlay.get(table, key).or_else(frozen)
    }

    /// Returns whether a record belongs to a segment that was dropped since the last sync.
    fn is_dropped(&self, table: Table, key: &[u8]) -> bool {
        let hides = |overlay: &UnsyncedOverlay| overlay.dropped().hides(table, key);
        hides(&self.overlay) || self.frozen().is_some_and(hides)
    }

    /// Returns the changes that a running sync is writing to the file, if any.
    fn frozen(&self) -> Option<&UnsyncedOverlay> {
        if Mutant::BlindToSync.active() { None } else { self.frozen.as_deref() }
    }
}

/// An immutable, consistent view of the committed records and their applied-state metadata.
///
/// It pins every page that is freed during its lifetime, so it must be dropped within
/// [`MAX_READ_AGE_MS`](crate::limits::MAX_READ_AGE_MS). Longer work must reopen it with [`super::StateFile::read`]; a
/// snapshot export fails instead. Reading a corrupt record raises the fatal hook.
#[derive(Clone)]
pub struct ReadTxn {
    pub(super) version: Arc<StateVersion>,
    clock: Arc<dyn Clock>,
    begun_ms: u64,
}

impl ReadTxn {
    pub(super) fn new(version: Arc<StateVersion>, clock: Arc<dyn Clock>) -> Self {
        let begun_ms = clock.elapsed_ms();
        Self { version, clock, begun_ms }
    }

    /// Returns the applied-state metadata record `name` (such as the applied log id) as of this transaction.
    pub fn meta(&self, name: &str) -> Option<Vec<u8>> {
        self.version.overlay.applied().get(name).cloned()
    }

    /// Returns all applied-state metadata records as of this transaction, sorted by name.
    pub fn all_meta(&self) -> Vec<(String, Vec<u8>)> {
        self.version.overlay.applied().clone().into_iter().collect()
    }

    /// Returns the age of this transaction in milliseconds, measured by the monotonic clock.
    pub fn age_ms(&self) -> u64 {
        self.clock.elapsed_ms().saturating_sub(self.begun_ms)
    }

    /// Lazily iterates over the records with keys within the bounds, in ascending order.
    pub(crate) fn iter<'a>(
        &'a self,
        table: Table,
        from: Bound<&'a [u8]>,
        to: Bound<&'a [u8]>,
    ) -> impl Iterator<Item = Record> + 'a {
        let StateVersion { base, overlay, .. } = &*self.version;
        let frozen = self.version.frozen();
        let records = (!is_empty(from, to)).then(|| {
            let frozen = frozen.into_iter().flat_map(move |frozen| frozen.range(table, from, to));
            let written = MergedRecords::new(base.iter(table, from, to), frozen);
            MergedRecords::new(written, overlay.range(table, from, to))
        });
        records.into_iter().flatten().filter(move |(key, _)| !self.version.is_dropped(table, key))
    }

    /// Iterates in file order over `tables`, which must share one redb table, starting after the redb key `after`. This
    /// lets a full scan of the state visit each page only once.
    pub(crate) fn together<'a>(
        &'a self,
        tables: &'a [Table],
        after: Option<&'a [u8]>,
    ) -> impl Iterator<Item = RecordWithRedbKey> + 'a {
        let mut base = self.version.base.together(tables, after).peekable();
        // Newest overlay first, because its changes shadow those of the older one.
        let overlays = [Some(&self.version.overlay), self.version.frozen()].into_iter().flatten();
        let mut changes: Vec<_> = overlays
            .flat_map(|overlay| tables.iter().map(move |table| (overlay, *table)))
            .map(|(overlay, table)| {
                let from = after.map_or(Bound::Unbounded, |after| {
                    Bound::Included(tables::least_key_after(table, after))
                });
                let changes = overlay.range(table, from, Bound::Unbounded);
                let placed = changes
                    .map(move |(key, change)| (tables::file_key(table, key), table, key, change));
                placed.skip_while(move |(place, ..)| Some(place.as_slice()) <= after).peekable()
            })
            .collect();
        let merged = std::iter::from_fn(move || {
            loop {
                let places =
                    changes.iter_mut().filter_map(|changes| Some(changes.peek()?.0.clone()));
                let changed = places.min();
                let recorded = base.peek().map(|(place, ..)| place);
                let Some(place) = changed.filter(|place| recorded.is_none_or(|old| place <= old))
                else {
                    return base.next();
                };
                base.next_if(|(old, ..)| *old == place);
                let mut found = changes.iter_mut().map(|all| all.next_if(|(at, ..)| *at == place));
                let newest = found.by_ref().flatten().next();
                found.for_each(drop);
                if let Some((place, table, key, Some(value))) = newest {
                    return Some((place, table, key.to_vec(), value.to_vec()));
                }
            }
        });
        merged.filter(|(_, table, key, _)| !self.version.is_dropped(*table, key))
    }
}

impl RecordsRead for ReadTxn {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        if self.version.is_dropped(table, key) {
            return None;
        }
        match self.version.change(table, key) {
            Some((_, value)) => value.map(<[u8]>::to_vec),
            None => self.version.base.get(table, key),
        }
    }

    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        let front = self.version.overlay.fronts().of(table).map(Vec::as_slice);
        let from = match (from, front) {
            (Bound::Unbounded, Some(front)) => Bound::Included(front),
            _ => from,
        };
        self.iter(table, from, to).take(limit).collect()
    }
}

impl fmt::Debug for ReadTxn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadTxn").field("age_ms", &self.age_ms()).finish()
    }
}
