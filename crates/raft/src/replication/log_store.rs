//! The Raft log and vote on [`LogFile`]: one ordered queue for votes, entries, truncation and purge.

use super::last_vote::LastVote;
use super::leader_state::LeaderStateCache;
use crate::adapter::codec::{self, OpenraftCodec};
use crate::adapter::types::{LogEntry, LogId, TypeConfig, Vote, changes_members, io_error};
use crate::apply::ApplierHandle;
use crate::config::BYTES_PER_APPEND;
use conclave_core::codec::Encodable;
use conclave_storage::{LogFile, MetaKey};
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

const VOTE: MetaKey = MetaKey::new("vote");
const COMMITTED: MetaKey = MetaKey::new("committed");
const PURGED: MetaKey = MetaKey::new("purged");
/// Log metadata key for the peers that report this member as rolled back.
pub(crate) const DISPUTES: MetaKey = MetaKey::new("disputes");
/// Log metadata key for how far the log must get after such a report.
pub(crate) const REPORTED_ROLLBACK: MetaKey = MetaKey::new("reported-rollback");

/// openraft's log storage for this member, backed by the log file and a cache of recent entries.
#[derive(Clone)]
pub struct LogStore {
    log: LogFile,
    recent: Arc<Mutex<RecentEntryCache>>,
    state: ApplierHandle,
    last_vote: LastVote,
    leader_cache: LeaderStateCache,
}

/// Cache of the most recently appended entries, so that replication and apply need not decode them again.
#[derive(Default)]
struct RecentEntryCache {
    /// Entries with consecutive indexes, oldest first.
    entries: VecDeque<LogEntry>,
    bytes: usize,
}

/// Entry and byte limits of the recent-entry cache: more than normally await replication or apply.
const RECENT_ENTRIES: usize = 1_024;
const RECENT_BYTES: usize = 4 * 1024 * 1024;

impl RecentEntryCache {
    fn append(&mut self, entry: &LogEntry) {
        let index = entry.log_id.index;
        if self.entries.back().is_some_and(|last| last.log_id.index >= index) {
            self.truncate(index);
        }
        if self.entries.back().is_some_and(|last| last.log_id.index + 1 != index) {
            *self = Self::default();
        }
        self.bytes += size_of_entry(entry);
        self.entries.push_back(entry.clone());
        while self.entries.len() > RECENT_ENTRIES || self.bytes > RECENT_BYTES {
            let Some(oldest) = self.entries.pop_front() else { return };
            self.bytes -= size_of_entry(&oldest);
        }
    }

    /// Drops the entries with index `from` and above.
    fn truncate(&mut self, from: u64) {
        let kept = self.entries.partition_point(|entry| entry.log_id.index < from);
        self.bytes -= self.entries.drain(kept..).map(|entry| size_of_entry(&entry)).sum::<usize>();
    }

    /// Drops the entries up to and including index `last`.
    fn purge(&mut self, last: u64) {
        let gone = self.entries.partition_point(|entry| entry.log_id.index <= last);
        self.bytes -= self.entries.drain(..gone).map(|entry| size_of_entry(&entry)).sum::<usize>();
    }

    /// Returns the entries in `start..end`, cut short to fit `bytes` but always including the first. Returns `None` if
    /// `start` is not cached.
    fn read(&self, start: u64, end: Option<u64>, bytes: usize) -> Option<Vec<LogEntry>> {
        let first = self.entries.front()?.log_id.index;
        let skipped = usize::try_from(start.checked_sub(first)?).ok()?;
        if skipped >= self.entries.len() {
            return None;
        }
        let mut taken = 0;
        let is_wanted = |entry: &&LogEntry| {
            let is_first = taken == 0;
            taken += size_of_entry(entry);
            end.is_none_or(|end| entry.log_id.index < end) && (is_first || taken <= bytes)
        };
        Some(self.entries.range(skipped..).take_while(is_wanted).cloned().collect())
    }
}

fn size_of_entry(entry: &LogEntry) -> usize {
    size_of::<LogEntry>()
        + match &entry.payload {
            EntryPayload::Normal(payload) => payload.size(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        }
}

impl LogStore {
    /// Wraps a log file. `state` is checked for durability before a purge, `last_vote` is updated before each vote is
    /// granted, and `leader_cache` is updated on every vote, commit and membership change.
    pub fn new(
        log: LogFile,
        state: ApplierHandle,
        last_vote: LastVote,
        leader_cache: LeaderStateCache,
    ) -> Self {
        Self { log, recent: Arc::default(), state, last_vote, leader_cache }
    }
}

/// Returns the vote stored in the log metadata.
pub(crate) fn stored_vote(log: &LogFile) -> io::Result<Option<Vote>> {
    meta(log, VOTE)
}

/// Returns the committed log id from the log metadata, recorded before any entry that depends on it was stored.
pub(crate) fn noted_commit(log: &LogFile) -> io::Result<Option<LogId>> {
    meta(log, COMMITTED)
}

/// Maximum number of terms that a peer may be ahead. Elections take about a second, so a member does not miss this many
/// in practice. Accepting a term near `u64::MAX` would make all further elections impossible.
const MAX_TERMS_AHEAD: u64 = 1_000_000;

/// Returns whether the term of `vote` is plausible for a member whose current term is `own_term`.
pub(crate) fn is_plausible_term(own_term: u64, vote: &Vote) -> bool {
    vote.leader_id.term <= own_term.saturating_add(MAX_TERMS_AHEAD)
}

/// The last log id in the log, purged ones included.
pub(crate) fn last_log_id(log: &LogFile) -> io::Result<Option<LogId>> {
    match log.last_index().and_then(|index| log.entry(index)) {
        Some(bytes) => Ok(Some(decode_entry(&bytes)?.log_id)),
        None => meta(log, PURGED),
    }
}

/// Resets the log to start after `last`, an entry that exists only in the state, and sets the vote to its term.
pub(crate) async fn begin_after(log: &LogFile, last: LogId) -> io::Result<()> {
    let vote = Vote::new(last.leader_id.term, 0);
    let purged = vec![(PURGED, Some(codec::encode(&last)))];
    log.purge_to(last.index, purged).await.map_err(io_error)?;
    log.note_meta(COMMITTED, codec::encode(&last)).map_err(io_error)?;
    // Clear the rollback disputes: the peers that raised them are no longer members.
    let changes =
        vec![(VOTE, Some(codec::encode(&vote))), (DISPUTES, None), (REPORTED_ROLLBACK, None)];
    log.write_meta(changes).await.map_err(io_error)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<LogEntry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + Send,
    {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.checked_add(1),
            Bound::Excluded(end) => Some(*end),
            Bound::Unbounded => None,
        };
        if let Some(recent) = self.recent.lock().read(start, end, usize::MAX) {
            return Ok(recent);
        }
        let entries = self.log.read(range, usize::MAX).await;
        entries.iter().map(|(_, bytes)| decode_entry(bytes)).collect()
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        if let Some(recent) = self.recent.lock().read(start, Some(end), BYTES_PER_APPEND) {
            return Ok(recent);
        }
        let entries = self.log.read(start..end, BYTES_PER_APPEND).await;
        // openraft purges no entry that a stream may still read. If one is missing all the same, return nothing: later
        // entries would leave a gap in the follower's log.
        if entries.first().is_some_and(|(index, _)| *index != start) {
            return Ok(Vec::new());
        }
        entries.iter().map(|(_, bytes)| decode_entry(bytes)).collect()
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        stored_vote(&self.log)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        Ok(LogState {
            last_purged_log_id: meta(&self.log, PURGED)?,
            last_log_id: last_log_id(&self.log)?,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.last_vote.raise(vote);
        self.leader_cache.end();
        self.log.write_meta(vec![(VOTE, Some(codec::encode(vote)))]).await.map_err(io_error)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.leader_cache.committed(committed);
        let Some(id) = committed else {
            return Ok(());
        };
        self.log.note_meta(COMMITTED, codec::encode(&id)).map_err(io_error)?;
        #[cfg(debug_assertions)]
        if conclave_core::mutants::Mutant::PurgeAhead.active() {
            let changes = vec![(PURGED, Some(codec::encode(&id)))];
            self.log.purge_disk_to(id.index, changes).map_err(io_error)?;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        meta(&self.log, COMMITTED)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + Send,
        I::IntoIter: Send,
    {
        let mut recent = self.recent.lock();
        let encoded = entries
            .into_iter()
            .map(|entry| {
                if changes_members(&entry) {
                    self.leader_cache.end();
                }
                recent.append(&entry);
                (entry.log_id.index, Arc::from(codec::encode(&entry)))
            })
            .collect();
        drop(recent);
        let done = Box::new(move |synced: Result<(), _>| {
            callback.io_completed(synced.map_err(io_error));
        });
        self.log.append(encoded, done).map_err(io_error)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        self.recent.lock().truncate(last.map_or(0, |id| id.index + 1));
        self.log.truncate_after(last.map(|id| id.index)).await.map_err(io_error)
    }

    /// Returns at once, because heartbeats and votes queue behind this call. The entries are actually deleted only once
    /// the state is durable up to `log_id`, although openraft already considers them purged.
    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        #[cfg(debug_assertions)]
        if conclave_core::mutants::Mutant::PurgeAhead.active() {
            return self.purge_unasked(log_id).await;
        }
        if conclave_core::mutants::Mutant::WaitForState.active() {
            self.state.durable_to(log_id.index).await;
        }
        self.recent.lock().purge(log_id.index);
        if self.state.is_durable(log_id.index) {
            purge(&self.log, log_id);
            return Ok(());
        }
        let (log, state) = (self.log.clone(), self.state.clone());
        tokio::spawn(async move {
            if state.durable_to(log_id.index).await {
                purge(&log, log_id);
            }
        });
        Ok(())
    }
}

#[cfg(debug_assertions)]
impl LogStore {
    /// Mutant for tests: purges committed entries from disk without checking that the state is durable.
    async fn purge_unasked(&self, log_id: LogId) -> io::Result<()> {
        let purged = meta(&self.log, COMMITTED)?.max(Some(log_id)).unwrap_or(log_id);
        let changes = vec![(PURGED, Some(codec::encode(&purged)))];
        self.log.purge_to(log_id.index, changes).await.map_err(io_error)
    }
}

/// Purges the log up to `last`, unless it has already been purged that far.
fn purge(log: &LogFile, last: LogId) {
    if log.purged_index() < Some(last.index) {
        // Ignore the result: a log write failure already stops the node.
        drop(log.purge_to(last.index, vec![(PURGED, Some(codec::encode(&last)))]));
    }
}

fn meta<T: OpenraftCodec<Form: Encodable>>(log: &LogFile, key: MetaKey) -> io::Result<Option<T>> {
    log.meta(key).map(|bytes| codec::decode(&bytes).map_err(io_error)).transpose()
}

pub(crate) fn decode_entry(bytes: &[u8]) -> io::Result<LogEntry> {
    codec::decode(bytes).map_err(io_error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::testing::blank_ent;

    fn indexes(recent: &RecentEntryCache, start: u64, end: u64, bytes: usize) -> Option<Vec<u64>> {
        let entries = recent.read(start, Some(end), bytes)?;
        Some(entries.iter().map(|entry| entry.log_id.index).collect())
    }

    #[test]
    fn the_newest_entries_follow_the_log() {
        let mut recent = RecentEntryCache::default();
        let append = |recent: &mut RecentEntryCache, range: std::ops::Range<u64>| {
            range.for_each(|index| recent.append(&blank_ent::<TypeConfig>(1, 1, index)));
        };
        append(&mut recent, 5..10);
        assert_eq!(indexes(&recent, 6, 9, usize::MAX), Some(vec![6, 7, 8]));
        assert_eq!(indexes(&recent, 6, 9, 1), Some(vec![6]), "one at least");
        assert_eq!(indexes(&recent, 4, 9, usize::MAX), None, "the log has the first one");
        assert_eq!(indexes(&recent, 10, 12, usize::MAX), None);
        // A new leader overwrites the tail with different entries.
        append(&mut recent, 7..9);
        assert_eq!(indexes(&recent, 5, 10, usize::MAX), Some(vec![5, 6, 7, 8]));
        recent.truncate(8);
        recent.purge(5);
        assert_eq!(indexes(&recent, 6, 10, usize::MAX), Some(vec![6, 7]));
        // Installing a snapshot leaves a gap in the indexes.
        append(&mut recent, 20..22);
        assert_eq!(indexes(&recent, 7, 22, usize::MAX), None);
        assert_eq!(indexes(&recent, 20, 22, usize::MAX), Some(vec![20, 21]));
        append(&mut recent, 22..22 + 2 * RECENT_ENTRIES as u64);
        assert_eq!(recent.entries.len(), RECENT_ENTRIES);
        recent.purge(u64::MAX);
        assert_eq!((recent.entries.len(), recent.bytes), (0, 0));
    }
}
