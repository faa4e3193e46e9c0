//! The newest applied state, one for all who read it: beginning to read costs more than a read.

use super::applied::AppliedMeta;
use arc_swap::ArcSwap;
use conclave_core::entry::Stamp;
use conclave_core::model::HeldTime;
use conclave_core::records::{Record, RecordsRead, Table};
use conclave_core::replica::StateRead;
use conclave_core::state::State;
use conclave_storage::ReadTxn;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

/// Replaced with each batch of entries. It pins no page longer than until the next one: while nothing
/// is applied, nothing is freed.
#[derive(Clone)]
pub(crate) struct Newest(Arc<ArcSwap<AppliedState>>);

impl Newest {
    pub(super) fn new(read: ReadTxn, meta: &AppliedMeta) -> Newest {
        Newest(Arc::new(ArcSwap::from_pointee(AppliedState::new(read, meta))))
    }

    /// Gives the state that is replaced to nobody else.
    pub(super) fn replace(&self, read: ReadTxn, meta: &AppliedMeta) -> Arc<AppliedState> {
        let state = Arc::new(AppliedState::new(read, meta));
        self.0.store(state.clone());
        state
    }

    /// The state as it is now; stays as it is however long it is kept.
    pub(crate) fn load(&self) -> Arc<AppliedState> {
        self.0.load_full()
    }
}

/// One state and the index of its last entry.
pub(crate) struct AppliedState {
    read: ReadTxn,
    index: Option<u64>,
    time: Stamp,
    held: Option<HeldTime>,
    has_had_keys: bool,
    feature_level: u32,
    next_audit: u64,
    /// Read when the first barrier round asks for it.
    next_deadline_ms: OnceLock<Option<u64>>,
}

impl AppliedState {
    fn new(read: ReadTxn, meta: &AppliedMeta) -> AppliedState {
        let machine = State(&read).machine();
        let (time, feature_level) = (machine.time(), machine.feature_level());
        AppliedState {
            read,
            index: meta.index(),
            time,
            held: machine.held,
            has_had_keys: machine.next_event > 0,
            feature_level,
            next_audit: machine.next_audit,
            next_deadline_ms: OnceLock::new(),
        }
    }

    /// The index of the newest entry.
    pub(crate) fn index(&self) -> Option<u64> {
        self.index
    }

    /// The time of the newest entry.
    pub(crate) fn time(&self) -> Stamp {
        self.time
    }

    /// The wall clocks that cluster time does not follow.
    pub(crate) fn held(&self) -> Option<HeldTime> {
        self.held
    }

    /// Whether there was ever a key.
    pub(crate) fn has_had_keys(&self) -> bool {
        self.has_had_keys
    }

    /// Whether shares have been dealt.
    pub(crate) fn is_initialized(&self) -> bool {
        State(&self.read).seal().is_some()
    }

    /// What every member understands.
    pub(crate) fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// Number of the next audit record.
    pub(crate) fn next_audit(&self) -> u64 {
        self.next_audit
    }

    /// Whether a timer of any key is due by then and has not run. The time of the newest entry does not matter: only a tick,
    /// or a command on the key, lets a timer run, and the next one of that key may be due as well.
    pub(crate) fn has_deadline(&self, by_ms: u64) -> bool {
        let next = self.next_deadline_ms.get_or_init(|| State(&self.read).next_deadline_ms());
        next.is_some_and(|next_ms| next_ms <= by_ms)
    }

    pub(crate) fn records(&self) -> &ReadTxn {
        &self.read
    }
}

/// A share in [`Newest`].
pub(crate) struct Reader(pub(crate) Arc<AppliedState>);

impl RecordsRead for Reader {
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

impl StateRead for Reader {
    fn applied_index(&self) -> u64 {
        self.0.index.unwrap_or(0)
    }
}
