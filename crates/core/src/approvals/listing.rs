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

/// Returns the requests that may match `filter`, without reading any. [`read_if_listed`] decides.
pub fn candidates<'a>(
    state: &'a State<'a>,
    view: &'a StateView,
    who: &Authenticated,
    now: EntryTime,
    filter: RequestFilter<'a>,
) -> impl Iterator<Item = ApprovalId> + use<'a> {
    let (index, mut reach) = (view.requests(), Reach::of(state, who, now));
    let groups = filter.group().map_or_else(|| reach.groups(), |group| vec![group]);
    let of_group = |group| {
        let ids = move |is_closed: &bool| {
            index.ids(group, *is_closed, filter.after, filter.newest_first).peekable()
        };
        filter.closed_or_not().iter().map(ids)
    };
    let mut sources: Vec<_> = groups.into_iter().flat_map(of_group).collect();

    let merged = std::iter::from_fn(move || {
        let heads = sources.iter_mut().filter_map(|source| source.peek().copied());
        let next = if filter.newest_first { heads.max() } else { heads.min() }?;
        for source in &mut sources {
            source.next_if_eq(&next);
        }
        Some(next)
    });
    merged.filter(move |id| {
        index.all.get(id).is_some_and(|request| {
            filter.may_match(request, now) && reach.may_include(request, filter.waits_for_caller)
        })
    })
}

/// Returns a candidate if it matches `filter`, and the caller may see it.
pub fn read_if_listed(
    state: &State<'_>,
    who: &Authenticated,
    now: EntryTime,
    filter: RequestFilter<'_>,
    candidate: ApprovalId,
) -> Option<ApprovalRecord> {
    state.approval(candidate).filter(|request| {
        let has_state = |wanted| request.state_at(state, now.approvals_ms()).name() == wanted;
        filter.state.is_none_or(has_state)
            && is_visible_to(state, who, request, now.rights_ms())
            && (!filter.waits_for_caller || waits_for(state, who, request, now))
    })
}

/// Returns the requests after `after` that no log entry has closed, oldest first.
pub fn unclosed(view: &StateView, after: Option<ApprovalId>) -> impl Iterator<Item = ApprovalId> {
    view.requests().ids(Group::All, false, after, false)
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

    /// Returns whether a log entry can have closed a matching request. One expires or becomes void without an entry.
    fn closed_or_not(&self) -> &'static [bool] {
        match self.state {
            _ if self.waits_for_caller => &[false],
            Some("open" | "granted") => &[false],
            None | Some("expired" | "void") => &[false, true],
            Some(_) => &[true],
        }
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

    /// Returns the groups outside of which the caller sees nothing.
    fn groups(&self) -> Vec<Group> {
        if self.roles.contains_key(&None) || self.roles.len() > MERGED_INSTANCES {
            return vec![Group::All];
        }
        let instances = self.roles.keys().flatten().copied().map(Group::Instance);
        instances.chain([Group::Requester(self.caller), Group::Anywhere]).collect()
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
