//! The queue of change records, which holds the audit log and most events and recent history entries.
//!
//! From [`crate::feature_levels::SEGMENTS`] on, a command's audit record, event and history entry are one
//! [`ChangeRecord`], and these are dropped by the segment. An event or a history entry that outlives its segment then
//! gets a record of its own, as do those that do not match their audit record.

mod events;
mod history;

pub use events::ChangeEvent;
pub use history::ChangeHistory;
pub(crate) use history::NewHistoryEntry;

use super::digest::StateDigest;
use super::record_store::Table;
use super::{State, StateMut, decode_record};
use crate::audit::model::AuditRecord;
use crate::codec::{self, Encodable};
use crate::keys::history::EventRecord;
use crate::limits::CHANGES_PER_SEGMENT;
use crate::machine::model::{ChangeQueue, MachineRecord};
use events::first_event;
use minicbor::{Decode, Encode};
use std::ops::Bound;

/// An audit record, with the event and the history entry of the same command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeRecord {
    /// The audit record.
    #[n(0)]
    pub audit: AuditRecord,
    /// The number of events so far. It never decreases, so events are found by searching for it.
    #[n(1)]
    pub next_event: u64,
    /// The event with the number `next_event - 1`.
    #[n(2)]
    pub event: Option<ChangeEvent>,
    /// An entry of the history of the audit record's key.
    #[n(3)]
    pub history: Option<ChangeHistory>,
}

/// A closed segment of change records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeSegment {
    /// The sequence number of its last record.
    #[n(0)]
    pub last: u64,
    /// [`ChangeRecord::next_event`] of its last record.
    #[n(1)]
    pub next_event: u64,
    /// The digest of its records.
    #[n(2)]
    pub digest: StateDigest,
    /// Whether one of its records has a history entry.
    #[n(3)]
    pub has_history: bool,
}

impl Encodable for ChangeRecord {}
impl Encodable for ChangeSegment {}

/// What a command has produced besides its audit record.
#[derive(Default)]
pub(crate) struct ChangeParts {
    /// The newest event. No audit record may have followed it.
    pub(crate) event: Option<EventRecord>,
    pub(crate) history: Option<NewHistoryEntry>,
}

impl State<'_> {
    /// Returns up to `limit` control-plane audit records, starting at sequence number `from`.
    pub fn audit(&self, from: u64, limit: usize) -> Vec<AuditRecord> {
        let mut records: Vec<AuditRecord> = self.numbered(Table::Audit, from, limit);
        let changes: Vec<ChangeRecord> = self.numbered(Table::Changes, from, limit - records.len());
        records.extend(changes.into_iter().map(|change| change.audit));
        records
    }

    fn change(&self, seq: u64) -> Option<ChangeRecord> {
        self.read(Table::Changes, &seq.to_be_bytes())
    }

    fn numbered<T: Encodable>(&self, table: Table, from: u64, limit: usize) -> Vec<T> {
        self.page(table, Bound::Included(&from.to_be_bytes()), Bound::Unbounded, limit)
    }
}

impl StateMut<'_> {
    /// Appends the newest audit record, and stores `parts` in it or on their own.
    pub(crate) fn append_change(
        &mut self,
        machine: &mut MachineRecord,
        audit: AuditRecord,
        parts: ChangeParts,
    ) {
        let (seq, next_event) = (audit.seq, machine.next_event);
        let mut change = ChangeRecord { audit, next_event, event: None, history: None };
        if let Some(event) = parts.event.filter(|event| !change.attach_event(event)) {
            self.add_event(&event);
        }
        if let Some(entry) = parts.history.filter(|entry| !change.attach_history(entry)) {
            self.add_unattached_history(&entry);
        }
        let queue = machine.changes.get_or_insert(ChangeQueue { first: seq, ..Default::default() });
        queue.has_history |= change.history.is_some();
        self.0.append(Table::Changes, &seq.to_be_bytes(), codec::encode(&change), &mut queue.open);
        if (seq + 1).is_multiple_of(CHANGES_PER_SEGMENT) {
            let ChangeQueue { first, open: digest, has_history } = *queue;
            *queue = ChangeQueue { first, ..Default::default() };
            let segment = ChangeSegment { last: seq, next_event, digest, has_history };
            self.insert(Table::ChangeSegments, &seq.to_be_bytes(), &segment);
            self.delete_old_events(machine, 2 * CHANGES_PER_SEGMENT as usize);
        }
    }

    /// Drops the oldest segment of change records if it ends before the sequence number `end`.
    pub(crate) fn drop_changes_before(&mut self, machine: &mut MachineRecord, end: u64) {
        let first_event = first_event(machine);
        let Some(queue) = &mut machine.changes else { return };
        if queue.first / CHANGES_PER_SEGMENT >= end / CHANGES_PER_SEGMENT {
            return;
        }
        let Some(segment) = self.segment_of(queue.first).filter(|it| it.last < end) else { return };
        let last = segment.last.to_be_bytes();
        if segment.has_history || segment.next_event > first_event {
            let first = queue.first.to_be_bytes();
            let (from, to) = (Bound::Included(&first[..]), Bound::Included(&last[..]));
            self.keep_parts(&self.read().page(Table::Changes, from, to, usize::MAX), first_event);
        }
        self.0.drop_segment(Table::Changes, &last, segment.digest);
        self.0.delete(Table::ChangeSegments, &last);
        queue.first = segment.last + 1;
    }

    /// Replaces a stored audit record, whose key must have been purged. The event of its command stays in the queue.
    pub fn replace_audit_record(&mut self, machine: &mut MachineRecord, audit: AuditRecord) {
        let (seq, key, first_event) = (audit.seq, audit.seq.to_be_bytes(), first_event(machine));
        let Some((queue, old)) = machine.changes.as_mut().zip(self.0.get(Table::Changes, &key))
        else {
            return self.put(Table::Audit, &key, &audit);
        };
        let change: ChangeRecord = decode_record(&old);
        self.keep_event(&change, first_event);
        let new = codec::encode(&ChangeRecord { audit, event: None, history: None, ..change });
        let mut closed = self.segment_of(seq);
        let digest = closed.as_mut().map_or(&mut queue.open, |closed| &mut closed.digest);
        digest.subtract(Table::Changes, &key, &old);
        digest.add(Table::Changes, &key, &new);
        self.0.put(Table::Changes, &key, new);
        if let Some(closed) = closed {
            self.put(Table::ChangeSegments, &closed.last.to_be_bytes(), &closed);
        }
    }

    fn keep_parts(&mut self, changes: &[ChangeRecord], first_event: u64) {
        changes.iter().for_each(|change| self.keep_event(change, first_event));
        self.keep_history(changes);
    }

    fn segment_of(&self, seq: u64) -> Option<ChangeSegment> {
        self.read().numbered(Table::ChangeSegments, seq, 1).pop()
    }
}
