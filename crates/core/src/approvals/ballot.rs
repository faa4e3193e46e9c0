//! Decides whether one principal's vote counts for one policy.

use super::accepted_approvers::{self, AcceptedEntitlements};
use super::counting;
use super::entitlement::Entitlement;
use super::policy::{ApprovalPreset, CoveredActions};
use super::removal::authority;
use super::request_record::ApprovalRecord;
use super::requester::can_request;
use super::requirements::{
    ApprovalPolicySource, PolicyInForce, bindings_with_groups, needs_acceptance,
};
use super::signing::SigningKey;
use crate::access::caller::CredentialRef;
use crate::access::grant::Subject;
use crate::access::model::{BindingRecord, PrincipalRecord};
use crate::access::restriction::Rights;
use crate::access::roles::Action;
use crate::access::{HeldRoles, Resource};
use crate::state::State;
use crate::time::EntryTime;

/// A principal's vote on a request.
#[derive(Clone, Copy)]
pub(super) struct Ballot<'a> {
    pub(super) state: &'a State<'a>,
    pub(super) now: EntryTime,
    pub(super) request: &'a ApprovalRecord,
    pub(super) who: &'a PrincipalRecord,
    /// The voter's credential; `None` when evaluating a vote that has not been cast yet.
    pub(super) credential: Option<&'a CredentialRef>,
    /// The key that has signed the vote.
    pub(super) key: Option<&'a SigningKey>,
}

/// Whether a vote counts for one policy. The best verdict sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Validity {
    Counts,
    NotAccepted(Entitlement),
    Unpinned,
    NoRole,
}

impl Ballot<'_> {
    /// An approver needs the policy's role, and must have had it before the request.
    pub(super) fn as_approver(self, need: &PolicyInForce) -> Validity {
        if need.is_of_proposal() {
            let actions = self.guarded_parts(need).map(|action| self.could_make(need, action));
            return actions.min().unwrap_or(Validity::NoRole);
        }

        let guarded = || {
            let implied = self.request.implied.iter().flatten().map(|it| it.action);
            implied.filter(|action| need.policy.covers(*action)).chain([self.request.action])
        };
        self.through_older(need, |rights| {
            need.policy.is_approver(rights.role)
                && guarded().all(|action| rights.counts_for(action))
        })
    }

    /// Whether the voter could make the parts of a manifest that have this action.
    pub(super) fn could_make(self, need: &PolicyInForce, action: Action) -> Validity {
        self.through_older(need, |rights| rights.permits(action))
    }

    /// The actions of the parts of a manifest that a policy guards.
    fn guarded_parts(self, need: &PolicyInForce) -> impl Iterator<Item = Action> {
        self.request.manifest().and_then(|it| it.needs.get(need)).into_iter().flatten().copied()
    }

    /// The best verdict of the bindings with such rights that the voter had before the request.
    fn through_older(
        self,
        need: &PolicyInForce,
        qualifies: impl Fn(Rights<'_>) -> bool,
    ) -> Validity {
        let is_shared = self.credential.is_some_and(|it| it.is_shared_login(self.state));
        if self.who.disabled
            || self.is_barred(need)
            || !self.is_older(self.who.since)
            || (is_shared && !self.is_by_key(need))
        {
            return Validity::NoRole;
        }
        let on = Resource::of_scope(self.state, need.place);
        self.through(need, |binding| {
            let joined_at = match &binding.grant.subject {
                Subject::Group(group) => self.who.joined_at(group),
                Subject::Principal(_) => None,
            };
            on.is_in(binding.grant.scope)
                && qualifies(binding.rights())
                && (self.request.manifest().is_none() || binding.rights().is_unrestricted())
                && self.is_older(binding.since)
                && self.is_older(joined_at)
        })
    }

    /// Checks the requester like a voter: its request can count as a vote, so a fake requester would replace an approver.
    pub(super) fn as_requester(self, need: &PolicyInForce) -> Validity {
        let lacks_login = self.credential.is_some_and(|it| !it.can_vote(self.state));
        if self.is_barred(need) || (lacks_login && !self.is_by_key(need)) {
            return Validity::NoRole;
        }
        if self.request.is_proposal() {
            return self.as_approver(need);
        }
        if need.source == ApprovalPolicySource::BuiltIn && self.request.manifest().is_some() {
            return self.as_maker(need);
        }
        if need.source == ApprovalPolicySource::BuiltIn || !needs_acceptance(self.state) {
            return Validity::Counts;
        }

        // Key Protect's dual authorization counts a Writer's deletion.
        let counts_writer = need.policy.covered
            == CoveredActions::Preset(ApprovalPreset::DualDelete)
            && self.request.action == Action::DeleteKey;
        if self.counts_people(need) && !need.policy.signing.is_required() && !counts_writer {
            return self.as_approver(need);
        }

        if self.request.manifest().is_some() {
            return self.as_maker(need);
        }

        let on = Resource::of_scope(self.state, self.request.scope);
        let asks_as_approver =
            authority::covers_request(self.state, self.request, self.now.rights_ms());
        // A narrowed binding must also permit the implied actions that this policy guards.
        let counts = |rights: Rights<'_>| {
            let mut implied = self.request.implied.iter().flatten().map(|it| it.action);
            let is_approver = asks_as_approver && need.policy.is_full_approver(rights);
            (is_approver || can_request(rights, self.request.action))
                && implied.all(|action| !need.policy.covers(action) || rights.counts_for(action))
        };
        self.through(need, |it| on.is_in(it.grant.scope) && counts(it.rights()))
    }

    /// Whether the requester of a manifest has roles of its own for the parts that a policy guards.
    fn as_maker(self, need: &PolicyInForce) -> Validity {
        let on = Resource::of_scope(self.state, need.place);
        let could_request = |action| {
            self.through(need, |it| {
                on.is_in(it.grant.scope)
                    && it.rights().is_unrestricted()
                    && it.rights().permits(action)
            })
        };
        self.guarded_parts(need).map(could_request).max().unwrap_or(Validity::NoRole)
    }

    /// Whether the voter is an approver from `group`.
    pub(super) fn represents(self, need: &PolicyInForce, group: &str) -> bool {
        let accepted = AcceptedEntitlements::by(self.state, need, self.who.id);
        self.who.groups.contains(group)
            && self.is_older(self.who.joined_at(group))
            && accepted.lacks_membership(self.who, group).is_none()
            && self.as_approver(need) == Validity::Counts
    }

    /// Whether the voter's role and credentials add to a policy's count. Where no signature is required, the request itself
    /// is its requester's vote.
    pub(super) fn adds_to(self, need: &PolicyInForce) -> bool {
        if self.who.id == self.request.requested_by {
            need.policy.signing.is_required() && self.as_requester(need) == Validity::Counts
        } else {
            self.as_approver(need) == Validity::Counts
        }
    }

    /// Whether the voter had a signing key before the request was made, and still has it.
    pub(super) fn signs_with(self, key: &SigningKey) -> bool {
        self.who.added_at(&key.id()).is_some_and(|since| self.is_older(Some(since)))
    }

    /// Whether a signing key shows who votes, so that the login does not matter.
    pub(super) fn is_by_key(self, need: &PolicyInForce) -> bool {
        let lacks_login = || self.credential.is_some_and(|it| !self.is_usable_login(it));
        self.counts_people(need)
            && (need.policy.signing.is_required()
                || (self.key.is_some_and(|key| self.signs_with(key)) && lacks_login()))
    }

    /// Whether the credential is older than the request. Otherwise it could be made to approve a known request.
    pub(super) fn has_older(self, credential: &CredentialRef) -> bool {
        let since = match credential {
            CredentialRef::Token(id) => self.state.token(*id).and_then(|token| token.since),
            other => other.credential_id().and_then(|id| self.who.added_at(&id)),
        };
        self.is_older(since)
    }

    /// A service never counts. Nor does a person who asks for a role, unless only the built-in rule applies.
    fn is_barred(self, need: &PolicyInForce) -> bool {
        let asks = self.request.is_for_own_role() && self.who.id == self.request.requested_by;
        self.who.is_service()
            || (asks && need.source != ApprovalPolicySource::BuiltIn)
            || (self.request.manifest().is_some() && !self.sees_request())
    }

    /// Whether the voter has a role on all that the request covers.
    fn sees_request(self) -> bool {
        let held =
            HeldRoles::bound_to(self.state, self.who.id, &self.who.groups, self.now.rights_ms());
        held.on(Resource::of_scope(self.state, self.request.scope)).any(|it| it.is_unrestricted())
    }

    fn is_usable_login(self, credential: &CredentialRef) -> bool {
        credential.can_vote(self.state)
            && self.has_older(credential)
            && !self.who.is_unpinned(credential)
            && !issuer_changed(self.state, credential, self.request.requested_index)
    }

    fn counts_people(self, need: &PolicyInForce) -> bool {
        counting::counts_people(self.state, self.request, need)
    }

    fn is_older(self, since: Option<u64>) -> bool {
        since.is_none_or(|at| at < self.request.requested_index)
    }

    /// The entitlements that show who votes.
    fn proof(self, need: &PolicyInForce) -> Result<Vec<Entitlement>, Validity> {
        let Ballot { state, who, .. } = self;
        let of_key = |key: Option<&SigningKey>| {
            key.map(|key| accepted_approvers::of_key(state, who, key)).unwrap_or_default()
        };
        let Some(credential) = self.credential.filter(|_| !self.is_by_key(need)) else {
            return Ok(of_key(self.key));
        };
        if issuer_changed(state, credential, self.request.requested_index) {
            return Err(Validity::NoRole);
        }

        let mut key = self.key.filter(|_| need.policy.signing.is_required());
        let is_certificate = matches!(credential, CredentialRef::Certificate(..));
        if is_certificate
            && need.source != ApprovalPolicySource::BuiltIn
            && self.counts_people(need)
        {
            let pin = who.pin_of(credential).filter(|pin| self.signs_with(pin));
            key = Some(pin.ok_or(Validity::Unpinned)?);
        }
        Ok([accepted_approvers::of_call(state, who, credential), of_key(key)].concat())
    }

    /// The best verdict of the principal's current bindings that qualify.
    fn through(self, need: &PolicyInForce, qualifies: impl Fn(&BindingRecord) -> bool) -> Validity {
        let Ballot { state, who, .. } = self;
        let shown = match self.proof(need) {
            Ok(shown) => shown,
            Err(verdict) => return verdict,
        };
        let accepted = AcceptedEntitlements::by(state, need, who.id);
        let verdict = |binding: &BindingRecord| {
            let lacking = accepted.lacks(who, binding, &shown).into_iter().next();
            lacking.map_or(Validity::Counts, Validity::NotAccepted)
        };
        let bindings = bindings_with_groups(state, &Subject::Principal(who.id));
        let current = bindings.iter().filter(|it| it.is_current(self.now.rights_ms()));
        current.filter(|it| qualifies(it)).map(verdict).min().unwrap_or(Validity::NoRole)
    }
}

/// Whether the issuer of a JWT has changed since a log index. The JWT may then be signed with a key that approvers have
/// never accepted, so accepting the current settings must not make it count.
pub(super) fn issuer_changed(state: &State<'_>, credential: &CredentialRef, since: u64) -> bool {
    let CredentialRef::Subject { issuer, .. } = credential else { return false };
    state.issuer(issuer).and_then(|it| it.changed_at).is_some_and(|at| at > since)
}
