//! A test state machine over any record store. [`TestStateMachine::step`] is the only caller of `apply`, and checks the
//! invariants after every entry.

use crate::core::derived_indexes;
use conclave_core::ids::KeyId;
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::apply::{TouchedRecords, apply};
use conclave_core::machine::command::Scope;
use conclave_core::machine::entry::Entry;
use conclave_core::machine::model::MachineRecord;
use conclave_core::machine::outcome::{Applied, Outcome};
use conclave_core::state::digest::{DigestTrackingRecords, StateDigest, TouchedRecordKey};
use conclave_core::state::record_store::{Record, Records, Table};
use conclave_core::state::view::StateView;
use conclave_core::state::{MACHINE, State, StateMut, key_id_of};
use std::collections::BTreeSet;
use std::ops::Bound;

#[derive(Clone, Default)]
pub struct TestStateMachine<R> {
    pub records: R,
    pub digest: StateDigest,
    pub index: u64,
    pub view: StateView,
}

impl<R: Records> TestStateMachine<R> {
    pub fn step(&mut self, entry: &Entry) -> (Applied, TouchedRecords) {
        let before = PreApplyState::of(&self.state(), entry);
        self.index += 1;
        let (applied, changes) = apply(&mut self.records, &mut self.digest, self.index, entry);
        self.view = self.view.advance(&self.records, self.index, &changes.touched);
        let after = self.counters().time();
        assert!(after == after.max(before.machine.time()), "cluster time went back: {after:?}");
        if applied.replayed || matches!(applied.outcome, Outcome::Refused(_)) {
            let touched = changes.touched.iter();
            touched.for_each(|touched| before.assert_may_touch(&self.state(), &applied, touched));
        }
        (applied, changes)
    }

    /// Like [`Self::step`], but also recomputes all derived state, and checks that every changed record is reported.
    pub fn checked_step(&mut self, entry: &Entry) -> Applied {
        let before = Table::ALL.map(|table| self.records_of(table));
        let (applied, changes) = self.step(entry);
        self.assert_recomputable();

        for (table, before) in Table::ALL.into_iter().zip(before) {
            let after = self.records_of(table);
            for key in changed_keys(&before, &after) {
                let is_reported = changes.touched.iter().any(|touched| covers(touched, table, key));
                assert!(is_reported, "{table:?} {key:?} changed, but is not reported as touched");
            }
        }
        applied
    }

    /// Returns a state machine that has installed a snapshot of this one.
    pub fn copy<S: Records + Default>(&self) -> TestStateMachine<S> {
        let mut records = S::default();
        for (table, (key, value)) in self.dump() {
            records.put(table, &key, value);
        }

        let digest = StateDigest::of(&records);
        let view = StateView::load(&records, self.index);
        TestStateMachine { records, digest, index: self.index, view }
    }

    /// Writes records directly, to set up a state that no command of the test's callers could.
    pub fn overwrite(&mut self, write: impl FnOnce(&mut StateMut<'_>)) {
        let mut touched = Vec::new();
        let mut records =
            DigestTrackingRecords::new(&mut self.records, &mut self.digest, &mut touched);
        write(&mut StateMut(&mut records));
        self.view = StateView::load(&self.records, self.index);
    }

    pub fn state(&self) -> State<'_> {
        State(&self.records)
    }

    pub fn counters(&self) -> MachineRecord {
        self.state().machine()
    }

    /// Returns all records in snapshot order.
    pub fn dump(&self) -> Vec<(Table, Record)> {
        let all = |table| self.records_of(table).into_iter().map(move |record| (table, record));
        Table::ALL.into_iter().flat_map(all).collect()
    }

    /// Asserts that the incrementally maintained digest, view and indexes equal those recomputed from scratch.
    pub fn assert_recomputable(&self) {
        assert_eq!(self.digest, StateDigest::of(&self.records), "digest at {}", self.index);
        assert_eq!(self.view, StateView::load(&self.records, self.index), "view at {}", self.index);
        derived_indexes::assert_follow_from_the_keys(&self.records);

        for binding in self.view.bindings() {
            let instance = self.state().instance_containing(binding.grant.scope);
            let is_found = self.view.subjects_near(instance).contains(&binding.grant.subject);
            // A binding outlasts its key for a while, and then applies nowhere.
            assert!(
                is_found || (instance.is_none() && binding.grant.scope != Scope::Cluster),
                "{binding:?}"
            );
        }
    }

    fn records_of(&self, table: Table) -> Vec<Record> {
        self.records.range(table, Bound::Unbounded, Bound::Unbounded, usize::MAX)
    }
}

/// Returns the keys of the records that are in only one of two sorted lists.
fn changed_keys<'a>(mut before: &'a [Record], mut after: &'a [Record]) -> Vec<&'a [u8]> {
    let mut changed = Vec::new();
    while let ([old, later_old @ ..], [new, later_new @ ..]) = (before, after) {
        let order = old.cmp(new);
        if order.is_ne() {
            changed.push(old.min(new).0.as_slice());
        }
        if order.is_le() {
            before = later_old;
        }
        if order.is_ge() {
            after = later_new;
        }
    }

    changed.extend(before.iter().chain(after).map(|(key, _)| key.as_slice()));
    changed
}

/// Whether `touched` names this record, or the end of a dropped segment that contains it.
fn covers(touched: &TouchedRecordKey, table: Table, key: &[u8]) -> bool {
    let is_in_queue = || table.queue_of(key).is_some_and(|queue| touched.key.starts_with(queue));
    touched.table == table && (touched.key == key || (key < &touched.key[..] && is_in_queue()))
}

/// The relevant state before an entry is applied, for comparison afterwards.
struct PreApplyState {
    machine: MachineRecord,
    key: Option<KeyRecord>,
    /// Keys with due timers, which run regardless of the command's outcome.
    due: BTreeSet<KeyId>,
}

impl PreApplyState {
    fn of(state: &State<'_>, entry: &Entry) -> PreApplyState {
        let machine = state.machine();
        let now_ms = entry.stamp.max(machine.time()).at_ms;
        let due = state.due_timers(now_ms, usize::MAX).into_iter().map(|(_, key)| key).collect();
        let key = entry.proposal.command.key().and_then(|key| state.key(key));
        PreApplyState { machine, key, due }
    }

    /// Asserts that a refused command changes only counters, the audit log, the idempotency table and its key's
    /// history, and that a replayed request changes only counters.
    fn assert_may_touch(&self, after: &State<'_>, applied: &Applied, touched: &TouchedRecordKey) {
        let key = key_id_of(&touched.key);
        let may = match touched.table {
            // A timer that purges a key records an erasure.
            Table::Meta => {
                touched.key == MACHINE || (touched.key == b"erasure" && !self.due.is_empty())
            }
            _ if applied.replayed => false,
            Table::Audit | Table::Requests | Table::RequestOrder => true,
            Table::Memories | Table::MemoryEnds => true,
            Table::OrderedRequests | Table::RequestSegments => true,
            Table::Changes | Table::ChangeSegments => {
                after.machine().next_event == self.machine.next_event || !self.due.is_empty()
            }
            // Older history entries and events move out of a dropped segment, or leave their queue.
            Table::History if after.machine().audit_begins() > self.machine.audit_begins() => true,
            Table::Events if touched.key[..] < self.machine.next_event.to_be_bytes()[..] => true,
            Table::Keys | Table::History if key.is_none_or(|key| !self.due.contains(&key)) => {
                self.key.as_ref().is_some_and(|before| is_only_noted(before, after))
            }
            _ => !self.due.is_empty(),
        };
        assert!(may, "{applied:?} touched {touched:?}");
    }
}

/// Whether the key is unchanged except for one new history entry.
fn is_only_noted(before: &KeyRecord, after: &State<'_>) -> bool {
    after.key(before.id).is_some_and(|key| {
        let latest_change = key.latest_change;
        key == KeyRecord { history: before.history + 1, latest_change, ..before.clone() }
    })
}

#[test]
fn added_removed_and_rewritten_records_count_as_changed() {
    let record = |(key, value): (u8, u8)| (vec![key], vec![value]);
    let before = [(1, 0), (2, 0), (3, 0), (5, 0)].map(record);
    let after = [(2, 0), (3, 1), (4, 0), (5, 0), (6, 0)].map(record);
    assert_eq!(changed_keys(&before, &after).concat(), [1, 3, 3, 4, 6]);
}
