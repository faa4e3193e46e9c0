//! The context in which one log entry is applied: the state, the counters, the log index and the time.

use super::consequences::Consequences;
use super::model::MachineRecord;
use super::outcome::Refusal;
use crate::audit::attributes::AuditFacts;
use crate::audit::fact_value::FactValue;
use crate::ids::{ApprovalId, PrincipalId, RequestId};
use crate::keys::history::{EventKind, EventRecord, HistoryRecord};
use crate::keys::model::KeyRecord;
use crate::state::changes::{ChangeParts, NewHistoryEntry};
use crate::state::record_store::Records;
use crate::state::{State, StateMut};
use crate::time::EntryTime;
use crate::{feature_levels, limits};

/// The context for applying one log entry: the state, the entry's index and time, and the caller.
pub(crate) struct ApplyContext<'s, 'r> {
    pub(crate) state: &'s mut StateMut<'r>,
    pub(crate) machine: &'s mut MachineRecord,
    pub(crate) index: u64,
    /// Cluster time, which drives key lifecycles.
    pub(crate) now_ms: u64,
    /// The full timestamp. Credentials, role bindings and requests expire by clocks other than `now_ms`.
    pub(crate) time: EntryTime,
    pub(crate) principal: PrincipalId,
    pub(crate) request: RequestId,
    /// The command's target key, with all timers that are due by this entry's time applied.
    pub(crate) key: Option<KeyRecord>,
    /// The principals other than the requester who approved the command. Empty if no approval was needed.
    pub(crate) approved_by: Vec<PrincipalId>,
    /// The request whose approved command is running.
    pub(crate) approval: Option<ApprovalId>,
    /// The consequences that the caller, or the requester of the approved command, has accepted.
    pub(crate) accepted: Consequences,
    /// The reason that the caller gave.
    pub(crate) reason: Option<&'s str>,
    /// The node's signature of the proposal. No record or response holds it, so it can salt a hash of guessable text.
    pub(crate) salt: Option<&'s [u8]>,
    /// The address from which the caller has sent the command.
    pub(crate) source: Option<std::net::IpAddr>,
    /// The newest event, which is held back to share a record with the command's audit record.
    pub(crate) held_event: Option<HeldEvent>,
    /// A history entry that is held back likewise.
    pub(crate) held_history: Option<NewHistoryEntry>,
    /// Facts about the result of the command, for its audit record.
    pub(crate) result_facts: AuditFacts,
}

/// An event that is not stored yet.
pub(crate) struct HeldEvent {
    event: EventRecord,
    /// The only audit record that it can join. With a later one, events would be out of order among the records.
    audit_seq: u64,
}

impl ApplyContext<'_, '_> {
    pub(crate) fn read(&self) -> State<'_> {
        self.state.read()
    }

    /// Returns the log index to store in new records, or `None` at feature levels that predate approvals.
    pub(crate) fn since(&self) -> Option<u64> {
        (self.machine.feature_level() >= feature_levels::FORMAT_2).then_some(self.index)
    }

    /// Returns the modification time to store in a changed key, or `None` at feature levels that predate the field.
    pub(crate) fn modification_time_ms(&self) -> Option<u64> {
        (self.machine.feature_level() >= feature_levels::FORMAT_2).then_some(self.now_ms)
    }

    /// Returns the expiry time of a credential or role that starts now. Refuses while a clock jump is unconfirmed.
    pub(crate) fn access_expiry_ms(&self, life_ms: u64) -> Result<u64, Refusal> {
        self.check_clock_confirmed()?;
        Ok(self.time.rights_ms().saturating_add(life_ms))
    }

    /// Refuses to start a time period during an unconfirmed clock jump, because confirming the jump would expire it.
    pub(crate) fn check_clock_confirmed(&self) -> Result<(), Refusal> {
        if self.time.is_held() { Err(Refusal::TimeHeld) } else { Ok(()) }
    }

    /// Whether audit records have the facts that older releases do not write.
    pub(crate) fn has_complete_records(&self) -> bool {
        self.machine.feature_level() >= feature_levels::COMPLETE_RECORDS
    }

    /// Adds a fact about the command's result to its audit record, even if the command is then refused. The value must be
    /// bounded by the state's limits. A declared fact of the same name takes precedence.
    pub(crate) fn record_result(&mut self, name: &str, value: &dyn FactValue) {
        if self.has_complete_records() {
            self.result_facts.set(name, value);
        }
    }

    /// Queues an event about a key.
    pub(crate) fn raise(&mut self, key: &KeyRecord, at_ms: u64, kind: EventKind) {
        self.add_event(Some(key), at_ms, kind);
    }

    /// Queues an event only from the feature level that has notifications, because older releases would not write it.
    pub(crate) fn announce(&mut self, about: Option<&KeyRecord>, kind: EventKind) {
        if self.machine.feature_level() >= feature_levels::FORMAT_2 {
            self.add_event(about, self.now_ms, kind);
        }
    }

    /// Appends an event to the queue, and drops the oldest event if the queue is full.
    fn add_event(&mut self, about: Option<&KeyRecord>, at_ms: u64, kind: EventKind) {
        let seq = self.machine.next_event;
        let says_all = self.machine.feature_level() >= feature_levels::FORMAT_2;
        let event = EventRecord {
            seq,
            at_ms,
            key: about.map(|key| key.id),
            instance: about.map(|key| key.instance),
            kind,
            ring: about.map(|key| key.ring).filter(|_| says_all),
            by: Some(self.principal).filter(|by| says_all && *by != PrincipalId::NOBODY),
            queued_at_ms: Some(self.now_ms).filter(|now_ms| says_all && *now_ms != at_ms),
        };
        self.machine.next_event += 1;
        if self.machine.has_changes() {
            self.store_held_event();
            self.held_event = Some(HeldEvent { event, audit_seq: self.machine.next_audit });
            return;
        }
        self.state.add_event(&event);
        if let Some(fallen) = seq.checked_sub(limits::EVENTS) {
            self.state.delete_event(fallen);
        }
    }

    /// Takes what can join the next audit record.
    pub(crate) fn take_held_parts(&mut self) -> ChangeParts {
        let next = self.machine.next_audit;
        let event = self.held_event.take_if(|held| held.audit_seq == next).map(|held| held.event);
        ChangeParts { event, history: self.held_history.take() }
    }

    fn store_held_event(&mut self) {
        if let Some(held) = self.held_event.take() {
            self.state.add_event(&held.event);
            self.state.delete_old_events(self.machine, 2);
        }
    }

    /// Stores what is still held in memory. Every context that changes the state must end with this.
    pub(crate) fn finish(mut self) {
        self.store_held_event();
        if let Some(entry) = self.held_history.take() {
            self.state.add_unattached_history(&entry);
        }
        self.state.put_machine(self.machine);
    }

    /// Appends an entry to a key's history, and drops the oldest entry if the history is full. The caller must still
    /// write the key record.
    pub(crate) fn note(&mut self, key: &mut KeyRecord, entry: &HistoryRecord) {
        self.state.add_history(key.id, key.history, entry);
        key.history += 1;
    }

    /// Like `note`, for the entry of a command on a key that was last changed at the log index `changed_at`.
    pub(crate) fn note_command(
        &mut self,
        key: &mut KeyRecord,
        changed_at: u64,
        entry: HistoryRecord,
    ) {
        let is_busy = self.index.saturating_sub(changed_at) < limits::BUSY_KEY_ENTRIES;
        if !is_busy || !self.machine.has_changes() || self.held_history.is_some() {
            return self.note(key, &entry);
        }
        let (number, seq) = (key.history, self.machine.next_audit);
        let previous = key.latest_change.replace(seq);
        key.history += 1;
        self.held_history = Some(NewHistoryEntry { key: key.id, number, seq, previous, entry });
    }

    /// Builds a key history entry for `action`, attributed to this entry's caller.
    pub(crate) fn history(&self, action: &str) -> HistoryRecord {
        HistoryRecord {
            at_ms: self.now_ms,
            principal: self.principal,
            action: action.to_owned(),
            refused: None,
            from: None,
            to: None,
            version: 0,
            request: self.request,
            index: self.index,
            approved_by: Some(self.approved_by.clone()).filter(|others| !others.is_empty()),
        }
    }
}

/// Calls `run` with the context of an entry that never enters the log, and that accepts every consequence.
pub(crate) fn in_dry_run<T>(
    records: &mut dyn Records,
    index: u64,
    time: EntryTime,
    principal: PrincipalId,
    run: &dyn Fn(&mut ApplyContext) -> T,
) -> T {
    let mut state = StateMut(records);
    let mut machine = state.read().machine();
    let time = time.max(machine.time());
    machine.reach(time);
    let mut step = ApplyContext {
        state: &mut state,
        machine: &mut machine,
        index,
        now_ms: time.at_ms,
        time,
        principal,
        request: RequestId::NONE,
        key: None,
        approved_by: Vec::new(),
        approval: None,
        accepted: Consequences::ALL,
        reason: None,
        salt: None,
        source: None,
        held_event: None,
        held_history: None,
        result_facts: Default::default(),
    };
    run(&mut step)
}
