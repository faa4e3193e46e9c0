//! Finds the approval requests of a list. The index in memory rules out most others, so that they are never read.

use super::request_record::{ApprovalRecord, ApprovalState};
use super::request_state::is_visible_to;
use super::requirements::in_force_within;
use super::votes::{awaits, check_beforehand};
use crate::access::grant::Scope;
use crate::access::roles::Role;
use crate::access::{Authenticated, HeldRoles};
use crate::ids::{ApprovalId, InstanceId, KeyId, PrincipalId};
use crate::state::State;
use crate::state::request_index::{Approvers, Group, RequestSummary};
use crate::state::view::StateView;
use crate::time::EntryTime;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// With roles in more instances, merging their requests costs more than filtering all.
const MERGED_INSTANCES: usize = 8;

/// Which requests a list has, and in which order. A request must match all that is set.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestFilter<'a> {
    /// One of [`ApprovalState::NAMES`].
    pub state: Option<&'a str>,
    /// Whether the request must wait for the caller's approval, or for its signature as the requester.
    pub waits_for_caller: bool,
    /// The requester.
    pub requested_by: Option<PrincipalId>,
    /// The instance in which the command acts.
    pub instance: Option<InstanceId>,
    /// The key on which the command acts.
    pub key: Option<KeyId>,
    /// Whether the list begins with the newest request.
    pub newest_first: bool,
    /// The last request of the previous page.
    pub after: Option<ApprovalId>,
}

/// Returns the requests that match `filter` and that the caller may see.
pub fn list<'a>(
    state: &'a State<'a>,
    view: &'a StateView,
    who: &'a Authenticated,
    now: EntryTime,
    filter: RequestFilter<'a>,
) -> Box<dyn Iterator<Item = ApprovalRecord> + 'a> {
    let mut reach = Reach::of(state, who, now);
    let (index, after) = (view.requests(), filter.after.map_or(Unbounded, Excluded));

    let ordered: Box<dyn Iterator<Item = _>> =
        match filter.group().map(|it| vec![it]).or_else(|| reach.groups()) {
            Some(groups) => {
                let next = move |after| {
                    let heads = groups
                        .iter()
                        .filter_map(|it| index.next_in(*it, after, filter.newest_first));
                    if filter.newest_first { heads.max() } else { heads.min() }
                };
                let ids = std::iter::successors(next(filter.after), move |id| next(Some(*id)));
                Box::new(ids.filter_map(|id| index.all.get_key_value(&id)))
            }
            None if filter.newest_first => Box::new(index.all.range((Unbounded, after)).rev()),
            None => Box::new(index.all.range((after, Unbounded))),
        };

    let candidates = ordered.filter(move |(_, request)| {
        filter.may_match(request, now) && reach.may_include(request, filter.waits_for_caller)
    });

    let matches = move |request: &ApprovalRecord| {
        let has_state = |wanted| request.state_at(state, now.approvals_ms()).name() == wanted;
        filter.state.is_none_or(has_state)
            && is_visible_to(state, who, request, now.rights_ms())
            && (!filter.waits_for_caller || waits_for(state, who, request, now))
    };
    Box::new(candidates.filter_map(|(id, _)| state.approval(*id)).filter(matches))
}

/// Returns the requests after `after` that no log entry has closed, oldest first.
pub fn unclosed(view: &StateView, after: Option<ApprovalId>) -> impl Iterator<Item = ApprovalId> {
    let rest = view.requests().all.range((after.map_or(Unbounded, Excluded), Unbounded));
    rest.filter(|(_, request)| !request.state.is_over()).map(|(id, _)| *id)
}

fn waits_for(
    state: &State<'_>,
    who: &Authenticated,
    request: &ApprovalRecord,
    now: EntryTime,
) -> bool {
    let caller = who.caller().principal();
    if request.requested_by == caller {
        return request.takes_votes(state, now.approvals_ms())
            && check_beforehand(state, now, who, request).is_ok();
    }
    state.principal(caller).is_some_and(|caller| awaits(state, &caller, request, now))
}

impl RequestFilter<'_> {
    /// Returns the smallest group that has all matching requests.
    fn group(&self) -> Option<Group> {
        let (key, instance) = (self.key.map(Group::Key), self.instance.map(Group::Instance));
        key.or(self.requested_by.map(Group::Requester)).or(instance)
    }

    fn may_match(&self, request: &RequestSummary, now: EntryTime) -> bool {
        let is_void = |wanted| wanted == ApprovalState::Void.name();
        let may_have = |wanted| match &request.state {
            over if over.is_over() => over.name() == wanted,
            _ if now.approvals_ms() >= request.ends_at_ms => {
                ApprovalState::Expired.name() == wanted
            }
            stored => stored.name() == wanted || is_void(wanted),
        };

        self.state.is_none_or(may_have)
            && (!self.waits_for_caller || may_have(ApprovalState::Open.name()))
            && self.requested_by.is_none_or(|id| id == request.requested_by)
            && (self.instance.is_none() || self.instance == request.instance)
            && (self.key.is_none() || self.key == request.key)
    }
}

/// The places in which a caller has roles. `None` stands for the cluster.
struct Reach<'a> {
    state: &'a State<'a>,
    caller: PrincipalId,
    roles: BTreeMap<Option<InstanceId>, Vec<Role>>,
    /// Whether a policy of the place asks for one of those roles.
    approves: BTreeMap<Option<InstanceId>, bool>,
}

impl<'a> Reach<'a> {
    fn of(state: &'a State<'a>, who: &Authenticated, now: EntryTime) -> Self {
        let caller = who.caller().principal();
        let held = HeldRoles::bound_to(state, caller, who.groups(), now.rights_ms());

        let mut roles = BTreeMap::<_, Vec<_>>::new();
        for (rights, scope) in held.all() {
            roles.entry(state.instance_containing(scope)).or_default().push(rights.role);
        }
        Self { state, caller, roles, approves: BTreeMap::new() }
    }

    /// Returns the groups outside of which the caller sees nothing, if those are few.
    fn groups(&self) -> Option<Vec<Group>> {
        let instances = self.roles.keys().map(|place| place.map(Group::Instance));
        let others = [Group::Requester(self.caller), Group::Anywhere].map(Some);
        (self.roles.len() <= MERGED_INSTANCES).then(|| instances.chain(others).collect())?
    }

    fn may_include(&mut self, request: &RequestSummary, as_approver: bool) -> bool {
        if request.requested_by == self.caller || request.approvers == Approvers::Anywhere {
            return true;
        }

        let mut roles = [None, request.instance].into_iter().filter_map(|it| self.roles.get(&it));
        if !as_approver || request.approvers == Approvers::OfOwnRules {
            return roles.next().is_some();
        }

        *self.approves.entry(request.instance).or_insert_with(|| {
            let place = request.instance.map_or(Scope::Cluster, Scope::Instance);
            let needs = std::cell::LazyCell::new(|| in_force_within(self.state, place));
            roles.flatten().any(|role| needs.iter().any(|need| need.policy.is_approver(*role)))
        })
    }
}
