//! Produces the text of a ledger (revocation log) as a node applies entries.

use super::line::{self, LedgerLine, LedgerPosition};
use super::v1;
use crate::codec;
use crate::keys::model::VersionRecord;
use crate::restore::ledger_fact::{self, LedgerFact};
use crate::state::digest::TouchedRecordKey;
use crate::state::record_store::{RecordsRead, Table};
use crate::state::{State, decode_record, key_id_of};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use uuid::Uuid;

/// Records that are read at once.
const PAGE: usize = 1_000;

/// Tracks changes to the state and produces the lines to append to its ledger (revocation log).
#[derive(Clone, Debug)]
pub struct LedgerWriter {
    position: LedgerPosition,
    /// The facts last written for [`Table::Meta`], whose records change with every entry while their facts rarely do.
    meta: BTreeMap<Vec<u8>, Option<LedgerFact>>,
    /// Likewise for the key rings that exist. Each new key changes its ring's record.
    rings: BTreeMap<Vec<u8>, Option<LedgerFact>>,
}

/// Lines to append to a ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LedgerBatch {
    /// The lines; empty if no fact has changed.
    pub text: String,
    /// Whether losing the lines could revive a right or drop a protection.
    pub needs_sync: bool,
}

impl LedgerWriter {
    /// Passes the text of a new ledger for the state at `index` to `write`, in parts.
    ///
    /// # Errors
    /// Those of `write`.
    pub fn start<E>(
        records: &dyn RecordsRead,
        index: u64,
        cluster: Uuid,
        mut write: impl FnMut(&str) -> Result<(), E>,
    ) -> Result<Self, E> {
        write(&(line::heading(cluster) + "\n"))?;
        for table in Table::ALL {
            if ledger_fact::of_table(table).is_none() {
                continue;
            }
            let mut page = records.range(table, Bound::Unbounded, Bound::Unbounded, PAGE);
            while let Some((last, _)) = page.last() {
                let mut text = String::new();
                for (key, value) in &page {
                    Self::append_record(&mut text, table, key, value);
                }
                write(&text)?;
                page = records.range(table, Bound::Excluded(last), Bound::Unbounded, PAGE);
            }
        }
        let mut writer = Self::at(records, index);
        write(&writer.mark(0))?;
        Ok(writer)
    }

    /// Returns the first line of a ledger that is saved with a backup. The lines of all records follow in any order, and then
    /// a [mark](Self::mark).
    pub fn saved_heading(cluster: Uuid) -> String {
        line::saved_heading(cluster) + "\n"
    }

    /// Appends the line that a new ledger has for a record, if it has one.
    pub fn append_record(text: &mut String, table: Table, key: &[u8], value: &[u8]) {
        if let Some(fact) = ledger_fact::of_table(table).and_then(|derive| derive(key, value)) {
            fact_line(table, key, Some(&fact)).append_to(text);
        }
    }

    /// Continues a ledger that has the lines of the state at `index`. Reads only [`Table::Meta`].
    pub fn at(records: &dyn RecordsRead, index: u64) -> Self {
        Self::resume(LedgerPosition::of(&State(records), index))
    }

    /// Continues a ledger that ends at `position`.
    pub fn resume(position: LedgerPosition) -> Self {
        Self { position, meta: BTreeMap::new(), rings: BTreeMap::new() }
    }

    /// Index of the last entry that the ledger reflects.
    pub fn index(&self) -> u64 {
        self.position.index
    }

    /// The lines for the entries up to `index`, which changed `touched` and resulted in `records`. A node that replays
    /// its log after a restart gets no lines for entries that the ledger already reflects.
    pub fn applied(
        &mut self,
        records: &dyn RecordsRead,
        index: u64,
        touched: &[TouchedRecordKey],
    ) -> LedgerBatch {
        let mut batch = LedgerBatch::default();
        if index <= self.position.index {
            return batch;
        }
        let relevant = touched.iter().filter(|it| ledger_fact::of_table(it.table).is_some());
        let places: BTreeSet<_> = relevant.map(|it| (it.table, &it.key[..])).collect();
        for (table, key) in places {
            let value = records.get(table, key);
            let derive = ledger_fact::of_table(table).zip(value.as_ref());
            let fact = derive.and_then(|(derive, value)| derive(key, value));
            let is_unchanged = match (table, &value) {
                (Table::Meta, _) => {
                    self.meta.insert(key.to_vec(), fact.clone()).as_ref() == Some(&fact)
                }
                (Table::Rings, Some(_)) => {
                    self.rings.insert(key.to_vec(), fact.clone()).as_ref() == Some(&fact)
                }
                (Table::Rings, None) => {
                    self.rings.remove(key);
                    false
                }
                (Table::Keys, Some(_)) => fact.is_none(),
                (Table::Versions, Some(value)) => {
                    fact.is_none() && was_always_enabled(records, key, value)
                }
                _ => false,
            };
            if !is_unchanged {
                fact_line(table, key, fact.as_ref()).append_to(&mut batch.text);
                batch.needs_sync |= table != Table::InstanceCounts;
            }
        }
        self.position = LedgerPosition::of(&State(records), index);
        if !batch.text.is_empty() {
            LedgerLine::Position(self.position).append_to(&mut batch.text);
        }
        batch
    }

    /// Returns a line stating that no fact changed until `until_ms`, or until the last entry if that is later.
    pub fn mark(&mut self, until_ms: u64) -> String {
        self.position.at_ms = self.position.at_ms.max(until_ms);
        let mut text = String::new();
        LedgerLine::Position(self.position).append_to(&mut text);
        text
    }
}

fn fact_line(table: Table, key: &[u8], fact: Option<&LedgerFact>) -> LedgerLine {
    LedgerLine::Fact { table, key: key.to_vec(), fact: fact.map(codec::encode) }
}

/// Whether a version was never disabled and needs no line. A primary version was disabled only if a restore has skipped
/// newer ones, or if it was the placeholder that an import has replaced.
fn was_always_enabled(records: &dyn RecordsRead, place: &[u8], value: &[u8]) -> bool {
    let VersionRecord { version, .. } = decode_record(value);
    key_id_of(place).and_then(|id| State(records).key(id)).is_some_and(|key| {
        let may_replace_placeholder = key.origin().imported && key.revision > 1;
        key.primary_version == version && key.skipped_versions.is_none() && !may_replace_placeholder
    })
}

/// What a node should do with the existing ledger file on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingLedgerAction {
    /// Append to the file, which ends cleanly at or after the node's state.
    Resume(LedgerPosition),
    /// Keep the file until the state has caught up: it is ahead of the state, but cannot be appended to.
    Keep,
    /// Replace the file, because the state is at least as recent.
    Replace,
}

impl ExistingLedgerAction {
    /// Decides from the file's first line and last lines, given the state at `index`.
    pub fn of(first: &str, tail: &str, cluster: Uuid, state: &State<'_>, index: u64) -> Self {
        let mut lines = tail.lines().rev();
        if first == v1::heading(cluster) {
            let last = lines.find_map(v1::V1LedgerEvent::parse);
            let is_ahead = last.is_some_and(|it| it.seq >= state.machine().next_event.max(1));
            return if is_ahead { Self::Keep } else { Self::Replace };
        }
        let is_clean = tail.ends_with('\n') && !tail.contains('\0');
        let last = lines.enumerate().find_map(|(after, text)| match LedgerLine::parse(text)? {
            LedgerLine::Position(position) => Some((position, after == 0 && is_clean)),
            LedgerLine::Fact { .. } => None,
        });
        // A file of format 2 lacks some facts, so it is not continued.
        let is_current = first == line::heading(cluster);
        match last.filter(|_| is_current || first == line::format_2_heading(cluster)) {
            Some((position, true)) if is_current && position.index >= index => {
                Self::Resume(position)
            }
            Some((position, _)) if position.index > index => Self::Keep,
            _ => Self::Replace,
        }
    }
}
