//! Index of the retained log entries: the bytes of the newest, and only the disk location of older ones.

use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

/// The location of a log entry's bytes on disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryLocation {
    pub(super) segment: u64,
    pub(super) at: u64,
    pub(super) length: u32,
    /// CRC-32 of the entry, needed because a single entry is read without verifying its whole frame.
    pub(super) check: u32,
}

impl EntryLocation {
    pub(super) fn of(bytes: &[u8], segment: u64, at: u64) -> Self {
        let length = u32::try_from(bytes.len()).expect("a frame is shorter than four gigabytes");
        Self { segment, at, length, check: crc32fast::hash(bytes) }
    }
}

/// A retained log entry: its bytes while it is cached, and its disk location once it is durable.
#[derive(Clone, Debug)]
pub(super) struct RetainedEntry {
    pub(super) bytes: Option<Arc<[u8]>>,
    pub(super) place: Option<EntryLocation>,
}

impl RetainedEntry {
    pub(super) fn is_in_memory(&self) -> bool {
        self.bytes.is_some()
    }

    fn len(&self) -> usize {
        let in_memory = self.bytes.as_ref().map(|bytes| bytes.len());
        in_memory.or(self.place.map(|place| place.length as usize)).unwrap_or(0)
    }
}

/// All entries that were not purged, with their indexes, ascending.
#[derive(Debug, Default)]
pub(super) struct RetainedEntries {
    /// Entries that are only on disk. There can be hundreds of thousands, so only their location is stored.
    older: VecDeque<(u64, EntryLocation)>,
    /// The entries after `older`, whose bytes are cached in memory.
    newest: VecDeque<(u64, RetainedEntry)>,
}

impl RetainedEntries {
    pub(super) fn indexes(&self) -> impl DoubleEndedIterator<Item = u64> {
        let older = self.older.iter().map(|(index, _)| *index);
        older.chain(self.newest.iter().map(|(index, _)| *index))
    }

    /// Appends an entry, first dropping any entries at or after `index`.
    pub(super) fn insert(&mut self, index: u64, bytes: Arc<[u8]>, place: Option<EntryLocation>) {
        if self.indexes().next_back() >= Some(index) {
            self.truncate(index);
        }
        self.newest.push_back((index, RetainedEntry { bytes: Some(bytes), place }));
    }

    /// Drops the entries from `first` on.
    pub(super) fn truncate(&mut self, first: u64) {
        self.older.truncate(count_before(&self.older, first));
        self.newest.truncate(count_before(&self.newest, first));
    }

    /// Drops the entries up to `last`.
    pub(super) fn purge(&mut self, last: u64) {
        self.older.drain(..count_before(&self.older, after(Some(last))));
        self.newest.drain(..count_before(&self.newest, after(Some(last))));
    }

    /// Records the disk locations of committed entries, skipping those that have since been truncated and replaced.
    pub(super) fn found(&mut self, entries: &[(u64, Arc<[u8]>)], places: &[EntryLocation]) {
        let Some((first, _)) = entries.first() else { return };
        let from_first = self.newest.range_mut(count_before(&self.newest, *first)..);
        for ((index, entry), ((of, written), place)) in from_first.zip(entries.iter().zip(places)) {
            let is_it = entry.bytes.as_ref().is_some_and(|bytes| Arc::ptr_eq(bytes, written));
            if index == of && is_it {
                entry.place = Some(*place);
            }
        }
    }

    /// Evicts the bytes of all but the newest `in_memory` entries. Entries that are not yet durable stay cached.
    pub(super) fn evict_old_entries(&mut self, in_memory: usize) {
        while self.newest.len() > in_memory
            && let Some(&(index, RetainedEntry { place: Some(place), .. })) = self.newest.front()
        {
            if self.older.len() == self.older.capacity() {
                // Doubling would waste megabytes, because a ring buffer eventually touches all its capacity.
                self.older.reserve_exact(self.older.len() / 8 + 1_024);
            }
            self.older.push_back((index, place));
            self.newest.pop_front();
        }
    }

    /// See `LogFile::beyond`.
    pub(super) fn beyond(&self, segments: u64) -> Option<u64> {
        let places =
            || self.starting_at(0).filter_map(|(index, entry)| Some((index, entry.place?)));
        let first = places().next_back()?.1.segment.checked_sub(segments)?;
        places().take_while(|(_, place)| place.segment <= first).last().map(|(index, _)| index)
    }

    /// See `LogFile::entries`.
    pub(super) fn range(
        &self,
        range: impl RangeBounds<u64>,
        max_bytes: usize,
    ) -> Vec<(u64, RetainedEntry)> {
        let first = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => after(Some(*index)),
            Bound::Unbounded => 0,
        };
        let mut bytes = 0;
        self.starting_at(first)
            .take_while(|(index, _)| range.contains(index))
            .enumerate()
            .take_while(|(position, (_, entry))| {
                bytes += entry.len();
                *position == 0 || bytes <= max_bytes
            })
            .map(|(_, entry)| entry)
            .collect()
    }

    fn starting_at(&self, first: u64) -> impl DoubleEndedIterator<Item = (u64, RetainedEntry)> {
        let on_disk = |&(index, place)| (index, RetainedEntry { bytes: None, place: Some(place) });
        let older = self.older.range(count_before(&self.older, first)..).map(on_disk);
        older.chain(self.newest.range(count_before(&self.newest, first)..).cloned())
    }
}

fn count_before<T>(entries: &VecDeque<(u64, T)>, first: u64) -> usize {
    entries.partition_point(|(index, _)| *index < first)
}

/// The first index after `last`.
pub(super) fn after(last: Option<u64>) -> u64 {
    last.map_or(0, |last| last.saturating_add(1))
}
