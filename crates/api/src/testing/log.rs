//! The log that the nodes of a fake cluster share.
//!
//! The instruction budget is measured on this log. It therefore applies no entry that a node has applied, unless a test
//! asks for the newest state, and its cost does not grow with its length.

use super::MemoryStateMachine;
use conclave_core::machine::entry::{Entry, EntryTime};
use conclave_core::machine::model::MachineRecord;
use conclave_core::machine::outcome::Applied;
use conclave_core::ports::replica::ApplyObserver;
use conclave_core::state::State;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};

#[derive(Default)]
pub(super) struct FakeLog {
    entries: Mutex<Vec<Arc<CommittedEntry>>>,
    /// The counters after the newest entry.
    counters: Mutex<MachineRecord>,
    /// A state machine that belongs to no node, and catches up on demand.
    spare: Mutex<MemoryStateMachine>,
}

struct CommittedEntry {
    entry: Entry,
    /// Set by the first state machine that applies the entry.
    result: OnceLock<Applied>,
}

impl FakeLog {
    /// Appends an entry, calls `replicate` to let nodes apply it, and returns its result.
    pub(super) fn commit(&self, entry: Entry, replicate: impl FnOnce()) -> Applied {
        let committed = Arc::new(CommittedEntry { entry, result: OnceLock::new() });
        self.entries.lock().push(committed.clone());

        replicate();
        if committed.result.get().is_none() {
            self.catch_up(&mut self.spare.lock(), None);
        }
        committed.result.get().unwrap().clone()
    }

    /// Applies the entries that `machine` lacks, and notifies `observer` of each.
    pub(super) fn catch_up(
        &self,
        machine: &mut MemoryStateMachine,
        observer: Option<&dyn ApplyObserver>,
    ) {
        while let Some(committed) = self.entry_after(machine.index) {
            let (applied, changes) = machine.apply(&committed.entry);
            committed.result.get_or_init(|| {
                *self.counters.lock() = State(&*machine.records).machine();
                applied
            });
            if let Some(observer) = observer {
                observer.applied(&*machine.records, machine.index, &changes.touched);
            }
        }
    }

    /// Returns the state after all entries.
    pub(super) fn newest(&self) -> MemoryStateMachine {
        let mut spare = self.spare.lock();
        self.catch_up(&mut spare, None);
        spare.clone()
    }

    /// Replaces the state after all entries. Every node must then install it.
    pub(super) fn replace_newest(&self, machine: MemoryStateMachine) {
        *self.counters.lock() = State(&*machine.records).machine();
        *self.spare.lock() = machine;
    }

    pub(super) fn last_index(&self) -> u64 {
        self.entries.lock().len() as u64
    }

    pub(super) fn time(&self) -> EntryTime {
        self.counters.lock().time()
    }

    pub(super) fn feature_level(&self) -> u32 {
        self.counters.lock().feature_level()
    }

    pub(super) fn entries_after(&self, index: u64) -> Vec<(u64, Entry)> {
        let entries = self.entries.lock();
        let later = (1..).zip(entries.iter()).skip(index as usize);
        later.map(|(index, committed)| (index, committed.entry.clone())).collect()
    }

    fn entry_after(&self, index: u64) -> Option<Arc<CommittedEntry>> {
        self.entries.lock().get(index as usize).cloned()
    }
}
