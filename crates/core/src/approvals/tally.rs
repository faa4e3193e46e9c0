//! Counts the votes on a request against the quorum and the groups of each policy.

use super::ballot::{Ballot, Validity};
use super::headcount::Tally;
use super::removal::{self, authority};
use super::request_record::{Approval, ApprovalRecord};
use super::requester::may_request;
use super::requirements::PolicyInForce;
use super::signing::ApproverSignature;
use crate::access::model::PrincipalRecord;
use crate::access::{self, Resource};
use crate::machine::context::ApplyContext;
use crate::state::State;
use crate::time::EntryTime;
use std::collections::BTreeSet;

impl<'a> Tally<'a> {
    /// Counts those who agree now: the requester, and approvers who still qualify. Where the policy requires signatures,
    /// only those who have signed count.
    fn of(
        state: &State<'_>,
        now: EntryTime,
        request: &ApprovalRecord,
        need: &'a PolicyInForce,
    ) -> Self {
        let mut tally = Self::default();
        if let Some(who) = &state.principal(request.requested_by) {
            let credential = Some(&request.credential);
            tally.count(Ballot { state, now, request, who, credential, key: None }, need, true);
        }

        for Approval { principal, signature, credential, .. } in &request.approvals {
            let found = state.principal(*principal);
            if let Some(who) =
                &found.filter(|_| access::is_unrevoked(state, *principal, credential))
            {
                let key = signature.as_ref().map(ApproverSignature::key);
                let ballot = Ballot { state, now, request, who, credential: Some(credential), key };
                tally.count(ballot, need, false);
            }
        }
        tally
    }

    /// Adds a vote if it counts. `is_request` says that the vote is the request itself.
    fn count(&mut self, ballot: Ballot<'_>, need: &'a PolicyInForce, is_request: bool) {
        let Ballot { state, now, request, who, key, .. } = ballot;
        if !need.policy.signing.accepts(key.filter(|key| ballot.signs_with(key))) {
            return;
        }

        let is_requester = who.id == request.requested_by && has_own_role(state, now, request);
        if (is_requester && ballot.as_requester(need) == Validity::Counts)
            || (!is_request && ballot.as_approver(need) == Validity::Counts)
        {
            let groups = need.policy.groups().filter(|group| ballot.represents(need, group));
            self.add(who.id, groups.map(String::as_str).collect());
        }
    }
}

/// The groups that must supply an approver. The subject of a removal could otherwise block it for its own group.
fn required_groups<'a>(
    state: &State<'_>,
    request: &ApprovalRecord,
    need: &'a PolicyInForce,
) -> Vec<&'a str> {
    let groups = need.policy.groups().map(String::as_str);
    groups.filter(|group| !removal::affects_group(state, &request.command(), group)).collect()
}

/// Whether the requester is authorized without the groups that its JWT asserts, which an issuer could forge.
fn has_own_role(state: &State<'_>, now: EntryTime, request: &ApprovalRecord) -> bool {
    if request.credential.asserted().is_empty()
        || request.is_for_own_role()
        || authority::covers_request(state, request, now.rights_ms())
    {
        return true;
    }
    let on = Resource::of_scope(state, request.scope);
    access::on_behalf(state, request.requested_by, request.id, &BTreeSet::new())
        .and_then(|who| may_request(state, &who, request.action, on, now.rights_ms()))
        .is_ok()
}

/// Whether every policy has enough votes, or a custodian recovery has replaced the missing ones.
pub(crate) fn has_enough_approvals(step: &ApplyContext, request: &ApprovalRecord) -> bool {
    let is_recovered = request.recovered_at_ms.is_some();
    let missing = request.missing_votes(&step.read(), step.time);
    missing.is_some_and(|missing| missing == 0 || is_recovered)
}

impl Ballot<'_> {
    /// Whether the vote would bring the request nearer to its execution, or trigger one that is due.
    pub(super) fn makes_progress(self) -> bool {
        let Ballot { state, now, request, .. } = self;
        let needs = request.needs(state);

        // Those who meet a policy in a wide scope also meet it in each scope within.
        let is_implied = |need: &PolicyInForce| {
            let on = Resource::of_scope(state, need.place);
            needs.iter().any(|wider| {
                (&wider.policy, wider.source) == (&need.policy, need.source)
                    && wider.place != need.place
                    && on.is_in(wider.place)
            })
        };
        let gains = |need: &PolicyInForce| {
            if need.is_of_proposal() {
                return request
                    .unmade
                    .iter()
                    .flatten()
                    .any(|it| self.could_make(need, *it) == Validity::Counts);
            }
            let groups = required_groups(state, request, need);
            let mut tally = Tally::of(state, now, request, need);
            let before = tally.missing(need, &groups);
            tally.count(self, need, false);
            tally.missing(need, &groups) < before
        };
        let mut decisive = needs.iter().filter(|need| !is_implied(need));
        decisive.any(gains) || request.missing_votes(state, now) == Some(0)
    }
}

impl ApprovalRecord {
    /// The largest number of votes that any applicable policy still lacks; `None` if no policy applies any more.
    pub fn missing_votes(&self, state: &State<'_>, now: EntryTime) -> Option<usize> {
        self.needs(state).iter().map(|need| self.missing_under(state, now, need)).max()
    }

    pub(super) fn missing_under(
        &self,
        state: &State<'_>,
        now: EntryTime,
        need: &PolicyInForce,
    ) -> usize {
        if need.is_of_proposal() {
            return self.unmade.is_some().into();
        }
        Tally::of(state, now, self, need).missing(need, &required_groups(state, self, need))
    }

    /// Whether a vote that was cast still counts for any policy.
    pub(super) fn counts_vote(&self, state: &State<'_>, now: EntryTime, vote: &Approval) -> bool {
        let Approval { principal, signature, credential, .. } = vote;
        let counts = |who: PrincipalRecord| {
            let (credential, key) =
                (Some(credential), signature.as_ref().map(ApproverSignature::key));
            let ballot = Ballot { state, now, request: self, who: &who, credential, key };
            self.needs(state).iter().any(|need| ballot.as_approver(need) == Validity::Counts)
        };
        access::is_unrevoked(state, *principal, credential)
            && state.principal(*principal).is_some_and(counts)
    }

    /// Whether the requester counts for any policy that accepts it: by its request, or by signing where that is required.
    pub fn counts_requester(&self, state: &State<'_>, now: EntryTime) -> bool {
        let counts = |who: PrincipalRecord| {
            let credential = Some(&self.credential);
            let ballot = Ballot { state, now, request: self, who: &who, credential, key: None };
            let mut needs = self.needs(state);
            // Without a policy, a proposal takes its proposer and one approver.
            if needs.iter().all(PolicyInForce::is_of_proposal) && self.is_proposal() {
                return true;
            }
            if needs.iter().any(|need| need.policy.signing.is_required()) {
                needs.retain(|need| {
                    who.signing_keys().any(|key| need.policy.signing.accepts(Some(key)))
                });
            }
            needs.iter().any(|need| ballot.as_requester(need) < Validity::Unpinned)
        };
        state.principal(self.requested_by).is_some_and(counts)
    }
}
