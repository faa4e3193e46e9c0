//! The event queue, whose events are parts of change records or have records of their own.

use super::ChangeRecord;
use crate::audit::model::AuditRecord;
use crate::ids::{InstanceId, PrincipalId, RingId};
use crate::keys::history::{EventKind, EventRecord};
use crate::limits::EVENTS;
use crate::machine::model::MachineRecord;
use crate::state::record_store::Table;
use crate::state::{State, StateMut};
use minicbor::{Decode, Encode};
use std::ops::{Bound, Range};

/// The fields of an event that its audit record lacks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeEvent {
    #[n(0)]
    kind: EventKind,
    #[n(1)]
    instance: Option<InstanceId>,
    #[n(2)]
    ring: Option<RingId>,
}

impl ChangeRecord {
    /// Makes `event` a part of this record if it can be read back from there, and returns whether it did.
    pub(super) fn attach_event(&mut self, event: &EventRecord) -> bool {
        let (kind, instance, ring) = (event.kind.clone(), event.instance, event.ring);
        self.event = Some(ChangeEvent { kind, instance, ring });
        if self.event().as_ref() != Some(event) {
            self.event = None;
        }
        self.event.is_some()
    }

    fn event(&self) -> Option<EventRecord> {
        let ChangeEvent { kind, instance, ring } = self.event.clone()?;
        let AuditRecord { at_ms, key, principal, .. } = self.audit;
        let by = Some(principal).filter(|by| *by != PrincipalId::NOBODY);
        let seq = self.next_event.checked_sub(1)?;
        Some(EventRecord { seq, at_ms, key, instance, kind, ring, by, queued_at_ms: None })
    }
}

impl State<'_> {
    /// Returns up to `limit` events, starting at sequence number `from`.
    pub fn events(&self, from: u64, limit: usize) -> Vec<EventRecord> {
        let machine = self.machine();
        let Some(queue) = machine.changes else { return self.numbered(Table::Events, from, limit) };
        let from = from.max(first_event(&machine));
        let separate: Vec<EventRecord> = self.numbered(Table::Events, from, limit);
        let (mut separate, mut changes) =
            (separate.into_iter().peekable(), queue.first..machine.next_audit);
        let find = |seq| {
            separate
                .next_if(|event| event.seq == seq)
                .or_else(|| self.find_event(seq, &mut changes))
        };
        (from..machine.next_event).take(limit).filter_map(find).collect()
    }

    /// Finds an event by exponential search among the change records `within`, and narrows that range to later ones.
    fn find_event(&self, seq: u64, within: &mut Range<u64>) -> Option<EventRecord> {
        let (mut end, mut step, mut found) = (within.end, 1_u64, None);
        while within.start < end {
            let probe = within.start + (step - 1).min((end - within.start) / 2);
            match self.change(probe) {
                Some(change) if change.next_event > seq => (end, found) = (probe, Some(change)),
                _ => (within.start, step) = (probe + 1, step.saturating_mul(2)),
            }
        }
        let event = found?.event().filter(|event| event.seq == seq)?;
        within.start += 1;
        Some(event)
    }
}

impl StateMut<'_> {
    /// Adds an event as a record of its own. Its sequence number must not have been used before.
    pub fn add_event(&mut self, event: &EventRecord) {
        self.insert(Table::Events, &event.seq.to_be_bytes(), event);
    }

    /// Removes an event that has a record of its own.
    pub fn delete_event(&mut self, seq: u64) {
        self.0.delete(Table::Events, &seq.to_be_bytes());
    }

    /// Removes up to `limit` records of events that have left the queue.
    pub(crate) fn delete_old_events(&mut self, machine: &MachineRecord, limit: usize) {
        let end = first_event(machine).to_be_bytes();
        for (key, _) in self.0.range(Table::Events, Bound::Unbounded, Bound::Excluded(&end), limit)
        {
            self.0.delete(Table::Events, &key);
        }
    }

    /// Gives the event of `change` a record of its own, if it is still in the queue.
    pub(super) fn keep_event(&mut self, change: &ChangeRecord, first_event: u64) {
        if let Some(event) = change.event().filter(|event| event.seq >= first_event) {
            self.add_event(&event);
        }
    }
}

/// The number of the oldest event in the queue.
pub(super) fn first_event(machine: &MachineRecord) -> u64 {
    machine.next_event.saturating_sub(EVENTS)
}
