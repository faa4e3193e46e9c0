//! Access to the lists of bulk requests, and to the index of those that are running.

use super::record_store::Table;
use super::{State, StateMut};
use crate::approvals::bulk::model::BulkKeysRecord;
use crate::approvals::request_record::ApprovalRecord;
use crate::ids::ApprovalId;
use std::ops::Bound;
use uuid::Uuid;

impl State<'_> {
    /// Returns the list of a bulk request.
    pub fn bulk_keys(&self, id: ApprovalId) -> Option<BulkKeysRecord> {
        self.read(Table::BulkKeys, id.bytes())
    }

    /// Returns up to `limit` approved bulk requests that have keys left, oldest first.
    pub fn running_bulk_requests(&self, limit: usize) -> Vec<ApprovalId> {
        let found = self.0.range(Table::BulkQueue, Bound::Unbounded, Bound::Unbounded, limit);
        found.iter().filter_map(|(id, _)| Uuid::from_slice(id).ok().map(ApprovalId)).collect()
    }
}

impl StateMut<'_> {
    pub(crate) fn put_bulk_keys(&mut self, id: ApprovalId, list: &BulkKeysRecord) {
        self.put(Table::BulkKeys, id.bytes(), list);
    }

    pub(super) fn index_bulk_request(&mut self, request: &ApprovalRecord) {
        if request.is_running() {
            self.0.put(Table::BulkQueue, request.id.bytes(), Vec::new());
        } else if request.bulk.is_some() {
            self.0.delete(Table::BulkQueue, request.id.bytes());
        }
    }

    pub(super) fn delete_bulk_request(&mut self, request: &ApprovalRecord) {
        if request.bulk.is_some() {
            self.0.delete(Table::BulkKeys, request.id.bytes());
            self.0.delete(Table::BulkQueue, request.id.bytes());
        }
    }
}
