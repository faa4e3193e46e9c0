//! What a node keeps in memory of each approval request, so that a list reads only the requests that may belong to it.

use super::State;
use crate::access::grant::Scope;
use crate::approvals::privilege_impact::PrivilegeImpact;
use crate::approvals::request_record::{ApprovalRecord, ApprovalState};
use crate::ids::{ApprovalId, InstanceId, KeyId, PrincipalId};
use rpds::RedBlackTreeMapSync;
use uuid::Uuid;

/// The number of requests that are in memory at once while the index is built.
const PAGE: usize = 256;

/// All approval requests, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestIndex(pub(crate) RedBlackTreeMapSync<ApprovalId, RequestSummary>);

/// The facts about a request that change only with its record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestSummary {
    pub(crate) requested_by: PrincipalId,
    pub(crate) instance: Option<InstanceId>,
    pub(crate) key: Option<KeyId>,
    /// The stored state. An open or granted request may have expired or become void since.
    pub(crate) state: ApprovalState,
    pub(crate) ends_at_ms: u64,
    pub(crate) approvers: Approvers,
}

/// Where the approvers of a request have their roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Approvers {
    /// In its instance or on the cluster, as the stored policies there require.
    OfPolicies,
    /// In its instance or on the cluster, under rules that the request brings along.
    OfOwnRules,
    /// Also in other instances.
    Anywhere,
}

impl RequestIndex {
    pub(super) fn load(state: &State<'_>) -> Self {
        let (mut index, mut after) = (Self::default(), None);
        loop {
            let page = state.approvals(after, PAGE);
            let Some(last) = page.last() else { return index };
            after = Some(last.id);
            for request in &page {
                index.0.insert_mut(request.id, RequestSummary::of(state, request));
            }
        }
    }

    /// Takes over the change of the record with this key.
    pub(super) fn follow(&mut self, state: &State<'_>, key: &[u8]) {
        let Ok(id) = Uuid::from_slice(key).map(ApprovalId) else { return };
        match state.approval(id) {
            Some(request) => self.0.insert_mut(id, RequestSummary::of(state, &request)),
            None => drop(self.0.remove_mut(&id)),
        }
    }
}

impl RequestSummary {
    fn of(state: &State<'_>, request: &ApprovalRecord) -> Self {
        let key = if let Scope::Key(id) = request.scope { Some(id) } else { None };
        let of_purged_key = || Some(state.tombstone(key?.0)?.instance);

        Self {
            requested_by: request.requested_by,
            instance: state.instance_containing(request.scope).or_else(of_purged_key),
            key,
            state: request.state.clone(),
            ends_at_ms: request.ends_at_ms(),
            approvers: Approvers::of(request),
        }
    }
}

impl Approvers {
    fn of(request: &ApprovalRecord) -> Self {
        use PrivilegeImpact as Impact;

        match &request.stake {
            Impact::Role(_, place)
            | Impact::OwnRole(_, place)
            | Impact::Policy(place)
            | Impact::Keys(place)
            | Impact::AllKeys(place)
                if *place != request.scope =>
            {
                Self::Anywhere
            }
            Impact::Parts(_) if request.scope == Scope::Cluster => Self::Anywhere,
            Impact::As(_) if request.scope != Scope::Cluster => Self::Anywhere,
            Impact::OwnRole(..)
            | Impact::AllKeys(_)
            | Impact::Parts(_)
            | Impact::ListedKeys(_)
            | Impact::Manifest(_)
            | Impact::Promise => Self::OfOwnRules,
            Impact::Nothing
            | Impact::Role(..)
            | Impact::As(_)
            | Impact::Policy(_)
            | Impact::Keys(_)
            | Impact::Like(_)
            | Impact::Material
            | Impact::Alias
            | Impact::MovedRoles { .. }
            | Impact::RolesOnNewKey(_) => Self::OfPolicies,
        }
    }
}
