//! The most recently applied state, shared by all readers: opening a read transaction costs more than a read.

use super::applied_meta::AppliedMeta;
use arc_swap::ArcSwap;
use conclave_core::machine::entry::EntryTime;
use conclave_core::machine::model::UnconfirmedClockJump;
use conclave_core::ports::replica::AppliedStateRecords;
use conclave_core::state::State;
use conclave_core::state::record_store::{Record, RecordsRead, Table};
use conclave_storage::ReadTxn;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

/// Shared pointer to the latest applied state, replaced after each batch. It pins pages only until the next batch, and
/// no pages are freed before then anyway.
#[derive(Clone)]
pub(crate) struct LatestAppliedState(Arc<ArcSwap<AppliedState>>);

impl LatestAppliedState {
    pub(super) fn new(read: ReadTxn, meta: &AppliedMeta) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(AppliedState::new(read, meta))))
    }

    /// Publishes a new applied state and returns it. Later readers no longer get the previous one.
    pub(super) fn replace(&self, read: ReadTxn, meta: &AppliedMeta) -> Arc<AppliedState> {
        let state = Arc::new(AppliedState::new(read, meta));
        self.0.store(state.clone());
        state
    }

    /// Returns the latest applied state. The returned view is immutable, however long it is held.
    pub(crate) fn load(&self) -> Arc<AppliedState> {
        self.0.load_full()
    }
}

/// An immutable view of the state, with its applied index and frequently read values cached.
pub(crate) struct AppliedState {
    read: ReadTxn,
    index: Option<u64>,
    term: Option<u64>,
    time: EntryTime,
    held: Option<UnconfirmedClockJump>,
    has_had_keys: bool,
    feature_level: u32,
    next_audit: u64,
    /// The earliest key timer deadline, loaded lazily by the first read barrier that needs it.
    next_deadline_ms: OnceLock<Option<u64>>,
}

impl AppliedState {
    fn new(read: ReadTxn, meta: &AppliedMeta) -> Self {
        let machine = State(&read).machine();
        let (time, feature_level) = (machine.time(), machine.feature_level());
        Self {
            read,
            index: meta.index(),
            term: meta.last.map(|id| id.leader_id.term),
            time,
            held: machine.held,
            has_had_keys: machine.next_event > 0,
            feature_level,
            next_audit: machine.next_audit,
            next_deadline_ms: OnceLock::new(),
        }
    }

    /// Returns the index of the last applied entry.
    pub(crate) fn index(&self) -> Option<u64> {
        self.index
    }

    /// Returns the term of the last applied entry.
    pub(crate) fn term(&self) -> Option<u64> {
        self.term
    }

    /// Returns the cluster time of the last applied entry.
    pub(crate) fn time(&self) -> EntryTime {
        self.time
    }

    /// Returns the forward jump of the wall clocks that cluster time has not accepted yet, if any.
    pub(crate) fn held(&self) -> Option<UnconfirmedClockJump> {
        self.held
    }

    /// Returns whether this cluster may have had keys: it has had an event, as from its first unseal.
    pub(crate) fn has_had_keys(&self) -> bool {
        self.has_had_keys
    }

    /// Returns whether the cluster is initialized, meaning that unseal shares have been issued.
    pub(crate) fn is_initialized(&self) -> bool {
        State(&self.read).seal().is_some()
    }

    /// Returns the cluster's feature level, which every member supports.
    pub(crate) fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// Number of the next audit record.
    pub(crate) fn next_audit(&self) -> u64 {
        self.next_audit
    }

    /// Returns whether any key has an unfired timer due by `by_ms`. The last entry's time is irrelevant: a timer fires
    /// only on a tick or a command for its key, and that key's next timer may be due as well.
    pub(crate) fn has_deadline(&self, by_ms: u64) -> bool {
        let next = self.next_deadline_ms.get_or_init(|| State(&self.read).next_deadline_ms());
        next.is_some_and(|next_ms| next_ms <= by_ms)
    }

    pub(crate) fn records(&self) -> &ReadTxn {
        &self.read
    }
}

/// A reference-counted read handle to a state obtained from [`LatestAppliedState`].
pub(crate) struct AppliedStateReader(pub(crate) Arc<AppliedState>);

impl RecordsRead for AppliedStateReader {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.0.read.get(table, key)
    }

    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        self.0.read.range(table, from, to, limit)
    }
}

impl AppliedStateRecords for AppliedStateReader {
    fn applied_index(&self) -> u64 {
        self.0.index.unwrap_or(0)
    }
}
