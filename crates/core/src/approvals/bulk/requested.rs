//! Finds the requests that will already change a key, so that a repeated command asks for nothing twice.

use super::BulkRequest;
use super::model::BulkAction;
use crate::access::{self, grant::Scope};
use crate::ids::{ApprovalId, KeyId, PrincipalId};
use crate::keys::model::KeyRecord;
use crate::state::State;
use std::collections::BTreeMap;

/// One principal's open and running requests for an action.
#[derive(Default)]
pub struct EarlierRequests {
    single: BTreeMap<KeyId, ApprovalId>,
    open: Vec<(ApprovalId, BulkRequest)>,
    running: Vec<(ApprovalId, BulkRequest)>,
}

impl EarlierRequests {
    /// Reads the requests of `requester` that can still take effect at `now_ms`.
    pub fn read(
        state: &State<'_>,
        requester: PrincipalId,
        action: BulkAction,
        now_ms: u64,
    ) -> Self {
        let mut found = Self::default();
        for request in state.approvals_of(requester) {
            if request.action != action.action()
                || request.state_at(state, now_ms).is_over()
                || !access::is_unrevoked(state, requester, &request.credential)
            {
                continue;
            }

            match (BulkRequest::read(state, &request), request.scope) {
                (Some(bulk), _) if request.is_running() => found.running.push((request.id, bulk)),
                (Some(bulk), _) => found.open.push((request.id, bulk)),
                (None, Scope::Key(key)) if request.name == action.single_command().as_str() => {
                    found.single.insert(key, request.id);
                }
                (None, _) => {}
            }
        }
        found
    }

    /// Returns the request that will change `key`. A running request counts for all its keys, because it may have changed
    /// this one after the caller selected it.
    pub fn of_key(&self, key: &KeyRecord) -> Option<ApprovalId> {
        let open = self.open.iter().filter(|(_, bulk)| bulk.command.finds_unchanged(key));
        let mut requests = self.running.iter().chain(open);

        // A `BulkSelection` sorts its keys.
        let listing = requests.find(|(_, bulk)| bulk.list.keys.binary_search(&key.id).is_ok());
        listing.map(|(id, _)| *id).or_else(|| self.single.get(&key.id).copied())
    }
}
