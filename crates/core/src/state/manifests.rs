//! Access to the secrets of waiting manifests, and to marks.

use super::record_store::Table;
use super::table_keys::prefix_end;
use super::{State, StateMut, decode_record};
use crate::approvals::manifest::model::Mark;
use crate::approvals::request_record::ApprovalRecord;
use crate::ids::ApprovalId;
use crate::limits;
use crate::machine::command::Command;
use std::ops::Bound;
use uuid::Uuid;

impl State<'_> {
    /// Returns the parts of a waiting manifest that have secrets, with their positions.
    pub(crate) fn secret_parts(&self, id: ApprovalId) -> Vec<(u32, Command)> {
        let position = |key: &[u8]| key.last_chunk().copied().map(u32::from_be_bytes);
        let found = self.below(Table::SecretParts, id.0, usize::MAX).into_iter();
        found.filter_map(|(key, part)| Some((position(&key)?, decode_record(&part)))).collect()
    }

    pub(crate) fn mark(&self, owner: Uuid, id: Uuid) -> Option<Mark> {
        self.read(Table::Marks, &mark_key(owner, id))
    }

    /// Returns the records whose keys extend `id`.
    fn below(&self, table: Table, id: Uuid, limit: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let end = prefix_end(id.as_bytes());
        let to = end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.0.range(table, Bound::Excluded(id.as_bytes()), to, limit)
    }
}

impl StateMut<'_> {
    pub(crate) fn put_secret_part(&mut self, id: ApprovalId, position: u32, part: &Command) {
        self.put(Table::SecretParts, &[&id.bytes()[..], &position.to_be_bytes()].concat(), part);
    }

    pub(super) fn delete_secret_parts(&mut self, request: &ApprovalRecord) {
        if request.manifest().is_some() {
            for (key, _) in self.read().below(Table::SecretParts, request.id.0, usize::MAX) {
                self.0.delete(Table::SecretParts, &key);
            }
        }
    }

    pub(crate) fn put_mark(&mut self, owner: Uuid, id: Uuid, mark: Mark) {
        if self.read().mark(owner, id).is_none() {
            match self.mark_count(owner) {
                count if count < limits::MARKS_PER_INSTANCE => {
                    self.put(Table::Marks, owner.as_bytes(), &(count + 1))
                }
                _ => {
                    for (displaced, _) in self.read().below(Table::Marks, owner, 1) {
                        self.0.delete(Table::Marks, &displaced);
                    }
                }
            }
        }
        self.put(Table::Marks, &mark_key(owner, id), &mark);
    }

    pub(crate) fn delete_mark(&mut self, owner: Uuid, id: Uuid) {
        if self.0.replace(Table::Marks, &mark_key(owner, id), None).is_some() {
            let count = self.mark_count(owner).saturating_sub(1);
            self.put(Table::Marks, owner.as_bytes(), &count);
        }
    }

    fn mark_count(&self, owner: Uuid) -> u64 {
        self.read().read(Table::Marks, owner.as_bytes()).unwrap_or_default()
    }
}

fn mark_key(owner: Uuid, id: Uuid) -> Vec<u8> {
    [owner.into_bytes(), id.into_bytes()].concat()
}
