//! The index of closed approval requests that have made room for newer ones.
//!
//! A new request is compared with its principal's recent requests, so there are at most
//! [`limits::APPROVALS_PER_PRINCIPAL`] of those. An archived request stays readable, but no command searches it.

use super::record_store::Table;
use super::{State, StateMut, requester_index_key};
use crate::approvals::request_record::ApprovalRecord;
use crate::ids::{ApprovalId, PrincipalId};
use crate::limits;
use crate::machine::command::Command;
use std::ops::Bound;
use uuid::Uuid;

impl State<'_> {
    fn archived_weight(&self, requester: PrincipalId) -> u64 {
        self.read(Table::ArchivedApprovals, requester.bytes()).unwrap_or_default()
    }

    /// Returns the request that is deleted first. The archive of `requester` must not be empty.
    fn first_archived(&self, requester: PrincipalId) -> Option<ApprovalRecord> {
        let from = Bound::Excluded(&requester.bytes()[..]);
        let (key, _) = self.0.range(Table::ArchivedApprovals, from, Bound::Unbounded, 1).pop()?;
        self.approval(approval_id(&key)?)
    }
}

impl StateMut<'_> {
    /// Archives a closed request, and deletes those that exceed [`limits::ARCHIVED_APPROVALS`].
    pub fn archive_approval(&mut self, request: ApprovalRecord) {
        debug_assert!(request.state.is_over() && request.archived.is_none());
        let request = ApprovalRecord { archived: Some(true), ..request };
        let requester = request.requested_by;

        self.put_approval(&request);
        self.0.delete(Table::ApprovalsOf, &requester_index_key(&request));
        self.0.put(Table::ArchivedApprovals, &index_key(&request), Vec::new());
        let total = self.read().archived_weight(requester).saturating_add(weight(&request));
        self.put_archived_weight(requester, total);

        while self.read().archived_weight(requester) > limits::ARCHIVED_APPROVALS {
            let Some(first) = self.read().first_archived(requester) else { break };
            self.delete_approval(&first);
        }
    }

    /// Removes a request that is being deleted from the index.
    pub(super) fn unindex_archived_approval(&mut self, request: &ApprovalRecord) {
        let requester = request.requested_by;
        let total = self.read().archived_weight(requester).saturating_sub(weight(request));

        self.0.delete(Table::ArchivedApprovals, &index_key(request));
        self.put_archived_weight(requester, total);
    }

    fn put_archived_weight(&mut self, requester: PrincipalId, total: u64) {
        if total == 0 {
            self.0.delete(Table::ArchivedApprovals, requester.bytes());
        } else {
            self.put(Table::ArchivedApprovals, requester.bytes(), &total);
        }
    }
}

/// Requests that nobody else has decided on sort first, so that a requester alone cannot displace the others.
fn index_key(request: &ApprovalRecord) -> Vec<u8> {
    let rank = [u8::from(request.was_reviewed())];
    [&request.requested_by.bytes()[..], &rank, request.id.bytes()].concat()
}

fn approval_id(index_key: &[u8]) -> Option<ApprovalId> {
    index_key.last_chunk().map(|id| ApprovalId(Uuid::from_bytes(*id)))
}

/// How many requests this one counts as.
fn weight(request: &ApprovalRecord) -> u64 {
    let list_bytes = match request.command() {
        Command::ChangeKeys(bulk) => u64::from(bulk.keys.digest().count) * 16,
        _ => 0,
    };
    (request.command.len() as u64 + list_bytes).div_ceil(limits::ARCHIVED_APPROVAL_BYTES)
}
