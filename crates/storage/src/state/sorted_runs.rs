//! The unsynced changes of one table, stored as immutable sorted runs, as in an LSM tree.
//!
//! Each commit adds a run, and runs of similar size are merged. Readers keep the runs that they started with. A run
//! needs only a few allocations; a tree with one allocation per record would be dominated by cache misses.

use std::cmp::Ordering;
use std::hash::BuildHasher;
use std::ops::{Bound, Range};
use std::sync::Arc;

use conclave_core::mutants::Mutant;
use foldhash::quality::FixedState;

/// Runs of at least this size are not merged again, because merging delays the commit that callers wait for.
const MAX_MERGED_RUN_BYTES: usize = 1024 * 1024;

/// A key with its new value, or with `None` if the record was removed.
pub(super) type RecordChange<'a> = (&'a [u8], Option<&'a [u8]>);

/// A list of sorted runs, newest first. Clones are cheap and unaffected by later changes.
#[derive(Clone, Default)]
pub(super) struct SortedRuns(Option<Arc<RunListNode>>);

struct RunListNode {
    run: SortedRun,
    filter: BloomFilter,
    older: SortedRuns,
}

impl SortedRuns {
    /// Adds changes, which come in ascending order of their keys.
    pub(super) fn add<'a>(
        &mut self,
        changes: impl ExactSizeIterator<Item = RecordChange<'a>> + Clone,
    ) {
        let (mut run, mut older) = (SortedRun::of(changes), &*self);
        while let Some(link) = &older.0
            && link.run.bytes.len() < MAX_MERGED_RUN_BYTES
            && link.run.len() < 2 * run.len()
        {
            (run, older) = (run.over(&link.run), &link.older);
        }
        *self = Self(Some(Arc::new(RunListNode {
            filter: BloomFilter::of(&run),
            run,
            older: older.clone(),
        })));
    }

    /// How many changes are in memory. A key counts once for each run that has it.
    pub(super) fn len(&self) -> usize {
        self.links().map(|link| link.run.len()).sum()
    }

    /// The newest change of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<RecordChange<'_>> {
        let hash = hash_of(key);
        self.links().filter(|link| link.filter.may_have(hash)).find_map(
            |RunListNode { run, .. }| {
                run.get(run.count_while(|other| other < key)).filter(|(found, _)| *found == key)
            },
        )
    }

    /// The newest change of each key inside the bounds, ascending.
    pub(super) fn range<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&'a [u8]>,
    ) -> impl Iterator<Item = RecordChange<'a>> + use<'a> {
        let first = |run: &SortedRun| match from {
            Bound::Included(from) => run.count_while(|key| key < from),
            Bound::Excluded(from) => run.count_while(|key| key <= from),
            Bound::Unbounded => 0,
        };
        let mut cursors: Vec<_> =
            self.links().map(|RunListNode { run, .. }| (run, first(run))).collect();
        let merged = std::iter::from_fn(move || {
            // Among equal keys, `min_by_key` returns the first, which comes from the newest run.
            let least =
                cursors.iter().filter_map(|(run, at)| run.get(*at)).min_by_key(|it| it.0)?;
            for (run, at) in &mut cursors {
                *at += usize::from(run.get(*at).is_some_and(|(key, _)| key == least.0));
            }
            Some(least)
        });
        merged.take_while(move |(key, _)| match to {
            Bound::Included(to) => *key <= to,
            Bound::Excluded(to) => *key < to,
            Bound::Unbounded => true,
        })
    }

    fn links(&self) -> impl Iterator<Item = &RunListNode> {
        std::iter::successors(self.0.as_deref(), |link| link.older.0.as_deref())
    }
}

/// A Bloom filter of the keys of a run, with one word for four keys. Most runs do not have the key that is looked up, and
/// searching one takes a dozen cache misses.
struct BloomFilter(Vec<u64>);

impl BloomFilter {
    fn of(run: &SortedRun) -> Self {
        let mut filter = Self(vec![0; (run.len() / 4).next_power_of_two()]);
        for slot in &run.slots {
            let (word, bits) = filter.place(slot.hash);
            filter.0[word] |= bits;
        }
        filter
    }

    fn may_have(&self, hash: u32) -> bool {
        let (word, bits) = self.place(hash);
        self.0[word] & bits == bits
    }

    fn place(&self, hash: u32) -> (usize, u64) {
        ((hash >> 12) as usize & (self.0.len() - 1), 1 << (hash & 63) | 1 << (hash >> 6 & 63))
    }
}

/// Hashes a key for the Bloom filter. No secret seed is needed: crafted collisions only cost a binary search.
fn hash_of(key: &[u8]) -> u32 {
    FixedState::default().hash_one(key) as u32
}

/// Changes in ascending order of their keys, each key once.
struct SortedRun {
    /// Each key, followed by its value.
    bytes: Vec<u8>,
    slots: Vec<RunSlot>,
}

/// The location of one change in its run's bytes. The change ends where the next slot starts.
#[derive(Clone, Copy)]
struct RunSlot {
    start: u32,
    key_len: u32,
    hash: u32,
    is_removed: bool,
}

impl SortedRun {
    fn with_room(changes: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), slots: Vec::with_capacity(changes) }
    }

    fn of<'a>(changes: impl ExactSizeIterator<Item = RecordChange<'a>> + Clone) -> Self {
        let size = |(key, value): RecordChange<'_>| key.len() + value.unwrap_or_default().len();
        let mut run = Self::with_room(changes.len(), changes.clone().map(size).sum());
        for (key, value) in changes {
            let (start, key_len) = (offset(run.bytes.len()), offset(key.len()));
            run.slots.push(RunSlot {
                start,
                key_len,
                hash: hash_of(key),
                is_removed: value.is_none(),
            });
            run.bytes.extend_from_slice(key);
            run.bytes.extend_from_slice(value.unwrap_or_default());
        }
        run
    }

    /// Merges this run with an older one. Adjacent changes are copied in bulk, since queues change only at their ends.
    fn over(&self, older: &Self) -> Self {
        let bytes = self.bytes.len() + older.bytes.len();
        let mut merged = Self::with_room(self.len() + older.len(), bytes);
        let (mut new, mut old) = (0, 0);
        while let (Some((new_key, _)), Some((old_key, _))) = (self.get(new), older.get(old)) {
            match new_key.cmp(old_key) {
                Ordering::Less => new = merged.copy(self, self.below(new, old_key)),
                Ordering::Greater => old = merged.copy(older, older.below(old, new_key)),
                Ordering::Equal if Mutant::OlderRunWins.active() => new += 1,
                Ordering::Equal => old += 1,
            }
        }
        merged.copy(self, new..self.len());
        merged.copy(older, old..older.len());
        merged
    }

    /// Gallops from `first`, whose key must be below `key`, and returns a non-empty range of changes also below it.
    fn below(&self, first: usize, key: &[u8]) -> Range<usize> {
        let mut count = 1;
        while self.slots.get(first + 2 * count - 1).is_some_and(|slot| self.key(slot) < key) {
            count *= 2;
        }
        first..first + count
    }

    /// Appends a range of changes from another run, and returns the index after that range.
    fn copy(&mut self, from: &Self, changes: Range<usize>) -> usize {
        let (was, is) = (from.start(changes.start), self.bytes.len());
        self.bytes.extend_from_slice(&from.bytes[was..from.start(changes.end)]);
        let moved =
            |slot: &RunSlot| RunSlot { start: offset(slot.start as usize - was + is), ..*slot };
        self.slots.extend(from.slots[changes.clone()].iter().map(moved));
        changes.end
    }

    fn len(&self) -> usize {
        self.slots.len()
    }

    fn count_while(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.slots.partition_point(|slot| is_before(self.key(slot)))
    }

    fn get(&self, at: usize) -> Option<RecordChange<'_>> {
        let slot = self.slots.get(at)?;
        let (key, value) =
            self.bytes[slot.start as usize..self.start(at + 1)].split_at(slot.key_len as usize);
        Some((key, (!slot.is_removed).then_some(value)))
    }

    fn key(&self, slot: &RunSlot) -> &[u8] {
        &self.bytes[slot.start as usize..][..slot.key_len as usize]
    }

    fn start(&self, at: usize) -> usize {
        self.slots.get(at).map_or(self.bytes.len(), |slot| slot.start as usize)
    }
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a batch of entries writes far less than 4 GiB to a table")
}
