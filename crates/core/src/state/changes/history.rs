//! The history of a key, whose entries are parts of change records or have records of their own.
//!
//! The entries in change records form a list that starts at [`KeyRecord::latest_change`]. Only a busy key's entries go
//! there. An idle key's entry would have to move beside the key later, and so change the key's page a second time.

use super::ChangeRecord;
use crate::ids::KeyId;
use crate::keys::history::HistoryRecord;
use crate::keys::lifecycle::KeyState;
use crate::keys::model::KeyRecord;
use crate::limits::HISTORY_PER_KEY;
use crate::state::record_store::Table;
use crate::state::table_keys::numbered_key;
use crate::state::{State, StateMut, decode_record};
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The fields of a history entry that its audit record lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeHistory {
    /// The entry's position in the key's history.
    #[n(0)]
    number: u64,
    /// The sequence number of the previous change record with an entry of this history. It may have been dropped.
    #[n(1)]
    previous: Option<u64>,
    #[n(2)]
    from: Option<KeyState>,
    #[n(3)]
    to: Option<KeyState>,
    #[n(4)]
    version: u32,
}

/// A history entry that is not stored yet. Its key already points to the change record `seq`.
pub(crate) struct NewHistoryEntry {
    pub(crate) key: KeyId,
    pub(crate) number: u64,
    pub(crate) seq: u64,
    /// What the key pointed to before.
    pub(crate) previous: Option<u64>,
    pub(crate) entry: HistoryRecord,
}

impl ChangeRecord {
    /// Makes `new` a part of this record if it can be read back from there, and returns whether it did.
    pub(super) fn attach_history(&mut self, new: &NewHistoryEntry) -> bool {
        let NewHistoryEntry { key, number, seq, previous, ref entry } = *new;
        let HistoryRecord { from, to, version, .. } = *entry;
        let part = ChangeHistory { number, previous, from, to, version };
        let is_its_record = (self.audit.seq, self.audit.key) == (seq, Some(key));
        self.history = (is_its_record && self.history_entry(part) == *entry).then_some(part);
        self.history.is_some()
    }

    fn history_entry(&self, part: ChangeHistory) -> HistoryRecord {
        let (audit, ChangeHistory { from, to, version, .. }) = (&self.audit, part);
        HistoryRecord {
            at_ms: audit.at_ms,
            principal: audit.principal,
            action: audit.action.clone(),
            refused: audit.refused.clone(),
            from,
            to,
            version,
            request: audit.request,
            index: audit.index,
            approved_by: None,
        }
    }
}

impl State<'_> {
    /// The history of a key, oldest first.
    pub fn history(&self, id: KeyId) -> Vec<HistoryRecord> {
        let key = self.key(id);
        let first = key.as_ref().map_or(0, first_entry);
        let (from, to) = (numbered_key(id.bytes(), first), numbered_key(id.bytes(), u64::MAX));
        let (from, to) = (Bound::Included(&from[..]), Bound::Included(&to[..]));
        let separate = self.0.range(Table::History, from, to, HISTORY_PER_KEY as usize).into_iter();
        let mut entries: BTreeMap<Vec<u8>, HistoryRecord> =
            separate.map(|(place, bytes)| (place, decode_record(&bytes))).collect();
        let mut next = key.and_then(|key| key.latest_change);
        while let Some(change) = next.and_then(|seq| self.change(seq))
            && let Some(part) = change.history.filter(|part| part.number >= first)
        {
            entries
                .insert(numbered_key(id.bytes(), part.number).into(), change.history_entry(part));
            next = part.previous.filter(|previous| Some(*previous) < next);
        }
        entries.into_values().collect()
    }
}

impl StateMut<'_> {
    /// Adds an entry to a key's history as a record of its own, and drops the oldest entry if the history is full.
    /// `number` must not have been used for this key before.
    pub(crate) fn add_history(&mut self, key: KeyId, number: u64, entry: &HistoryRecord) {
        self.insert(Table::History, &numbered_key(key.bytes(), number), entry);
        if let Some(fallen) = number.checked_sub(HISTORY_PER_KEY) {
            self.0.delete(Table::History, &numbered_key(key.bytes(), fallen));
        }
    }

    /// Stores an entry that did not become a part of its change record, and points its key back to the previous one.
    pub(crate) fn add_unattached_history(&mut self, new: &NewHistoryEntry) {
        let Some(key) = self.read().key(new.key) else { return };
        self.put(Table::Keys, new.key.bytes(), &KeyRecord { latest_change: new.previous, ..key });
        self.add_history(new.key, new.number, &new.entry);
    }

    /// Gives the entries in `changes` that their keys still need records of their own, and deletes the records that
    /// they have pushed out of a full history.
    pub(super) fn keep_history(&mut self, changes: &[ChangeRecord]) {
        let mut firsts: BTreeMap<KeyId, Option<u64>> = BTreeMap::new();
        for change in changes {
            let Some((id, part)) = change.audit.key.zip(change.history) else { continue };
            let first =
                firsts.entry(id).or_insert_with(|| self.read().key(id).as_ref().map(first_entry));
            if first.is_some_and(|first| part.number >= first) {
                let place = numbered_key(id.bytes(), part.number);
                self.insert(Table::History, &place, &change.history_entry(part));
            }
        }
        for (id, first) in firsts {
            let Some(first @ 1..) = first else { continue };
            let (from, to) = (numbered_key(id.bytes(), 0), numbered_key(id.bytes(), first));
            let (from, to) = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
            let pushed_out = changes.iter().filter(|change| change.audit.key == Some(id)).count();
            for (place, _) in self.0.range(Table::History, from, to, pushed_out) {
                self.0.delete(Table::History, &place);
            }
        }
    }
}

/// The number of the oldest entry in a key's history.
fn first_entry(key: &KeyRecord) -> u64 {
    key.history.saturating_sub(HISTORY_PER_KEY)
}
