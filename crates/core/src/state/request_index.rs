//! What a node keeps in memory of each approval request, so that a list reads only the requests that may belong to it.

use super::State;
use crate::access::grant::Scope;
use crate::approvals::privilege_impact::PrivilegeImpact;
use crate::approvals::request_record::{ApprovalRecord, ApprovalState};
use crate::ids::{ApprovalId, InstanceId, KeyId, PrincipalId};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::ops::Bound::{Excluded, Included};
use uuid::Uuid;

/// The number of requests that are in memory at once while the index is built.
const PAGE: usize = 256;

/// All approval requests, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestIndex {
    pub(crate) all: RedBlackTreeMapSync<ApprovalId, RequestSummary>,
    /// The flag says whether a log entry has closed the request.
    groups: RedBlackTreeSetSync<(Group, bool, ApprovalId)>,
}

/// Requests that can be found without looking at any others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    All,
    Requester(PrincipalId),
    Instance(InstanceId),
    Key(KeyId),
    /// Those that have [`Approvers::Anywhere`].
    Anywhere,
}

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
                index.set(request.id, Some(RequestSummary::of(state, request)));
            }
        }
    }

    /// Takes over the change of the record with this key.
    pub(super) fn follow(&mut self, state: &State<'_>, key: &[u8]) {
        let Ok(id) = Uuid::from_slice(key).map(ApprovalId) else { return };
        self.set(id, state.approval(id).map(|request| RequestSummary::of(state, &request)));
    }

    /// Takes over the change of a tombstone, which alone knows the instance of a purged key.
    pub(super) fn follow_tombstone(&mut self, state: &State<'_>, key: &[u8]) {
        let Ok(group) = Uuid::from_slice(key).map(KeyId).map(Group::Key) else { return };
        let ids: Vec<_> = [false, true]
            .into_iter()
            .flat_map(|is_closed| self.ids(group, is_closed, None, false))
            .collect();
        for id in ids {
            self.follow(state, id.bytes());
        }
    }

    /// Returns the closed requests of `group` that follow `after`, or the others.
    pub(crate) fn ids(
        &self,
        group: Group,
        is_closed: bool,
        after: Option<ApprovalId>,
        newest_first: bool,
    ) -> Box<dyn Iterator<Item = ApprovalId> + '_> {
        let [oldest, newest] =
            [Uuid::nil(), Uuid::max()].map(|id| Included((group, is_closed, ApprovalId(id))));
        let after = after.map(|id| Excluded((group, is_closed, id)));

        match newest_first {
            true => {
                Box::new(self.groups.range((oldest, after.unwrap_or(newest))).rev().map(|it| it.2))
            }
            false => Box::new(self.groups.range((after.unwrap_or(oldest), newest)).map(|it| it.2)),
        }
    }

    fn set(&mut self, id: ApprovalId, summary: Option<RequestSummary>) {
        if let Some(old) = self.all.get(&id) {
            for group in old.groups() {
                self.groups.remove_mut(&(group, old.state.is_over(), id));
            }
        }
        let Some(summary) = summary else {
            self.all.remove_mut(&id);
            return;
        };

        for group in summary.groups() {
            self.groups.insert_mut((group, summary.state.is_over(), id));
        }
        self.all.insert_mut(id, summary);
    }
}

impl RequestSummary {
    fn of(state: &State<'_>, request: &ApprovalRecord) -> Self {
        let (instance, key) = match request.scope {
            Scope::Cluster => (None, None),
            Scope::Instance(instance) | Scope::Ring(instance, _) => (Some(instance), None),
            Scope::Key(key) => {
                let of_purged_key = || Some(state.tombstone(key.0)?.instance);
                (state.instance_containing(request.scope).or_else(of_purged_key), Some(key))
            }
        };

        Self {
            requested_by: request.requested_by,
            instance,
            key,
            state: request.state.clone(),
            ends_at_ms: request.ends_at_ms(),
            approvers: Approvers::of(request),
        }
    }

    fn groups(&self) -> impl Iterator<Item = Group> {
        let anywhere = (self.approvers == Approvers::Anywhere).then_some(Group::Anywhere);
        let places = [self.instance.map(Group::Instance), self.key.map(Group::Key), anywhere];
        places.into_iter().flatten().chain([Group::All, Group::Requester(self.requested_by)])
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
