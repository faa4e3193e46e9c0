//! The deadlines that were announced recently, so that each is announced once a week, whichever node notices it.

use crate::codec::Encodable;
use crate::health::deadlines::{Deadline, DeadlineKind};
use crate::limits::{ANNOUNCED_PER_KIND, DEADLINE_REMINDER_MS};
use crate::time::EntryTime;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// For each kind, the fingerprints of the announced deadlines, with the real time of their announcement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AnnouncedDeadlines(#[n(0)] BTreeMap<DeadlineKind, BTreeMap<u64, u64>>);

impl Encodable for AnnouncedDeadlines {}

impl AnnouncedDeadlines {
    /// Forgets the announcements for which a reminder is due.
    pub(crate) fn forget_old(&mut self, now: EntryTime) {
        self.0.retain(|_, of_kind| {
            of_kind.retain(|_, at_ms| now.unscaled_ms < at_ms.saturating_add(DEADLINE_REMINDER_MS));
            !of_kind.is_empty()
        });
    }

    /// Records the announcement of a deadline. Returns `false` if it was announced already, or if its kind is at the limit.
    pub fn add(&mut self, deadline: &Deadline, now: EntryTime) -> bool {
        let (of_kind, id) = (self.0.entry(deadline.kind).or_default(), deadline.fingerprint());
        let is_new = of_kind.len() < ANNOUNCED_PER_KIND && !of_kind.contains_key(&id);
        if is_new {
            of_kind.insert(id, now.unscaled_ms);
        }
        is_new
    }
}
