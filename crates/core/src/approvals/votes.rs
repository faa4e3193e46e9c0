//! Determines which votes count for an approval request, and whether they reach the quorum.

use super::accepted_approvers::{self, AcceptedEntitlements};
use super::entitlement::Entitlement;
use super::removal::authority;
use super::requirements::{ApprovalPolicySource, PolicyInForce, bindings_with_groups};
use super::signing::{ApproverSignature, SigningKey};
use super::{Approval, ApprovalRecord, can_request, may_request};
use crate::access::caller::{Caller, CredentialRef};
use crate::access::credentials::Credential;
use crate::access::grant::Subject;
use crate::access::model::{BindingRecord, PrincipalRecord};
use crate::access::restriction::Rights;
use crate::access::roles::Role;
use crate::access::{self, Authenticated, Resource};
use crate::ids::PrincipalId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{IssuerProblem, Refusal};
use crate::mutants::Mutant;
use crate::state::State;
use crate::time::EntryTime;
use std::collections::BTreeSet;

/// A principal's vote on a request.
#[derive(Clone, Copy)]
struct ApprovalVote<'a> {
    state: &'a State<'a>,
    now: EntryTime,
    request: &'a ApprovalRecord,
    who: &'a PrincipalRecord,
    /// The voter's credential; `None` when evaluating a vote that has not been cast yet.
    credential: Option<&'a CredentialRef>,
    signature: Option<&'a ApproverSignature>,
}

/// Whether a vote counts for one policy. The best verdict sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum VoteValidity {
    Counts,
    NotAccepted(Entitlement),
    NoRole,
}

impl ApprovalVote<'_> {
    /// An approver needs the policy's role, and must have had it before the request.
    fn as_approver(self, need: &PolicyInForce) -> VoteValidity {
        let before = |since: Option<u64>| since.is_none_or(|at| at < self.request.requested_index);
        let is_shared = self.credential.is_some_and(|it| it.is_shared_login(self.state));
        if self.who.disabled || !before(self.who.since) || is_shared {
            return VoteValidity::NoRole;
        }
        let on = Resource::of_scope(self.state, need.place);
        let guarded = || {
            let implied = self.request.implied.iter().flatten().map(|it| it.action);
            implied.filter(|action| need.policy.covers(*action)).chain([self.request.action])
        };
        self.through(need, |binding| {
            let joined_at = match &binding.grant.subject {
                Subject::Group(group) => self.who.joined_at(group),
                Subject::Principal(_) => None,
            };
            on.is_in(binding.grant.scope)
                && need.policy.is_approver(binding.grant.role)
                && guarded().all(|action| binding.rights().counts_for(action))
                && before(binding.since)
                && before(joined_at)
        })
    }

    /// Checks the requester like a voter: its request counts as a vote, so a fake requester would replace an approver.
    fn as_requester(self, need: &PolicyInForce) -> VoteValidity {
        if self.credential.is_some_and(|it| !it.can_vote(self.state)) {
            return VoteValidity::NoRole;
        }
        if need.source == ApprovalPolicySource::BuiltIn
            || !accepted_approvers::is_required(self.state)
        {
            return VoteValidity::Counts;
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

    /// Whether signing with an ordinary key would waste the principal's only vote. A principal who cannot meet a policy's
    /// demand for security keys can still vote under the request's other policies, which may depend on that vote.
    fn needs_security_key(self) -> bool {
        let ApprovalVote { state, request, who, .. } = self;
        let (strict, others): (Vec<_>, Vec<_>) = request
            .needs(state)
            .into_iter()
            .partition(|need| need.policy.signing.needs_security_key());
        if strict.is_empty() {
            return false;
        }

        let has_security_key = who.credentials().any(|credential| {
            credential
                .signing_key()
                .is_some_and(|key| key.is_security_key() && signs_with(who, request, key))
        });
        let with_any_key = Self { signature: None, ..self };

        (has_security_key && strict.iter().any(|need| with_any_key.adds_to(need)))
            || !others.iter().any(|need| self.adds_to(need))
    }

    /// Whether the voter's role and credentials add to a policy's count. Where no signature is required, the request itself
    /// is its requester's vote.
    fn adds_to(self, need: &PolicyInForce) -> bool {
        if self.who.id == self.request.requested_by {
            need.policy.signing.is_required() && self.as_requester(need) == VoteValidity::Counts
        } else {
            self.as_approver(need) == VoteValidity::Counts
        }
    }

    /// The best verdict of the principal's current bindings that qualify.
    fn through(
        self,
        need: &PolicyInForce,
        qualifies: impl Fn(&BindingRecord) -> bool,
    ) -> VoteValidity {
        let ApprovalVote { state, who, .. } = self;
        if self.credential.is_some_and(|it| issuer_changed(state, it, self.request.requested_index))
        {
            return VoteValidity::NoRole;
        }
        let signature = self.signature.filter(|_| need.policy.signing.is_required());
        let shown =
            self.credential.map(|it| accepted_approvers::of_call(state, who, it, signature));
        let (shown, accepted) =
            (shown.unwrap_or_default(), AcceptedEntitlements::by(state, need, who.id));
        let verdict = |binding: &BindingRecord| {
            let lacking = accepted.lacks(who, binding, &shown).into_iter().next();
            lacking.map_or(VoteValidity::Counts, VoteValidity::NotAccepted)
        };
        let bindings = bindings_with_groups(state, &Subject::Principal(who.id));
        let current = bindings.iter().filter(|it| it.is_current(self.now.rights_ms()));
        current.filter(|it| qualifies(it)).map(verdict).min().unwrap_or(VoteValidity::NoRole)
    }
}

/// Whether the issuer of a JWT has changed since a log index. The JWT may then be signed with a key that approvers have
/// never accepted, so accepting the current settings must not make it count.
fn issuer_changed(state: &State<'_>, credential: &CredentialRef, since: u64) -> bool {
    let CredentialRef::Subject { issuer, .. } = credential else { return false };
    state.issuer(issuer).and_then(|it| it.changed_at).is_some_and(|at| at > since)
}

/// Refuses a request or vote from a session whose JWT is older than its issuer's settings.
///
/// # Errors
/// [`Refusal::CredentialExpired`].
pub(crate) fn check_session(state: &State<'_>, who: &Authenticated) -> Result<(), Refusal> {
    if who.login().is_some_and(|login| issuer_changed(state, &login.origin, login.index)) {
        return Err(Refusal::CredentialExpired);
    }
    let Caller::Principal { credential: CredentialRef::Token(id), .. } = who.caller() else {
        return Ok(());
    };
    let begun = state.token(*id).and_then(|token| Some((token.session?.begun_with, token.since?)));
    match begun {
        Some((with, at)) if issuer_changed(state, &with, at) => Err(Refusal::CredentialExpired),
        _ => Ok(()),
    }
}

/// Refuses a vote from an outdated session or a shared login.
fn check_voter(state: &State<'_>, who: &Authenticated) -> Result<(), Refusal> {
    check_session(state, who)?;
    if who.credential().is_some_and(|it| it.is_shared_login(state)) {
        return Err(IssuerProblem::CannotVote.into());
    }
    Ok(())
}

/// Whether a request is waiting for this principal, which could approve it and has not done so yet.
pub fn awaits(
    state: &State<'_>,
    who: &PrincipalRecord,
    request: &ApprovalRecord,
    now: EntryTime,
) -> bool {
    let has_agreed = || request.approvals.iter().any(|approval| approval.principal == who.id);
    let vote = ApprovalVote { state, now, request, who, credential: None, signature: None };
    request.takes_votes(state, now.approvals_ms())
        && request.requested_by != who.id
        && !has_agreed()
        && request.needs(state).iter().any(|need| vote.as_approver(need) == VoteValidity::Counts)
}

/// Checks that the caller may approve or reject a request.
///
/// # Errors
/// [`Refusal::NoApprover`] or [`Refusal::NotAccepted`].
pub(crate) fn check_approver(
    step: &ApplyContext,
    caller: &Authenticated,
    request: &ApprovalRecord,
    signature: Option<&ApproverSignature>,
) -> Result<(), Refusal> {
    check_vote(&step.read(), step.time, step.principal, caller, request, signature)
}

/// Checks that the credential with which `principal` calls lets it approve or reject a request at `now`.
///
/// # Errors
/// [`Refusal::NoApprover`] or [`Refusal::NotAccepted`].
pub fn check_vote(
    state: &State<'_>,
    now: EntryTime,
    principal: PrincipalId,
    caller: &Authenticated,
    request: &ApprovalRecord,
    signature: Option<&ApproverSignature>,
) -> Result<(), Refusal> {
    check_voter(state, caller)?;
    let needs = request.needs(state);
    let role = needs.first().map_or(Role::Manager, |need| need.policy.role);
    let refused = || Refusal::NoApprover { role };
    let credential = caller.credential().ok_or_else(refused)?;
    let who = &state.principal(principal).ok_or_else(refused)?;
    let since = match credential {
        CredentialRef::Token(id) => state.token(*id).and_then(|token| token.since),
        CredentialRef::Certificate(uri, _) => who.added_at(uri),
        CredentialRef::Subject { issuer, subject, .. } => {
            let (issuer, subject) = (issuer.clone(), subject.clone());
            who.added_at(&Credential::Subject { issuer, subject }.id())
        }
        CredentialRef::Approval(_) => None,
        CredentialRef::AccessKey(_) | CredentialRef::Login(_) => return Err(refused()),
    };
    // Otherwise a credential could be made for the purpose of approving a known request.
    if since.is_some_and(|since| since >= request.requested_index) {
        return Err(refused());
    }
    let vote = ApprovalVote { state, now, request, who, credential: Some(credential), signature };
    match needs.iter().map(|need| vote.as_approver(need)).min() {
        Some(VoteValidity::Counts) => Ok(()),
        Some(VoteValidity::NotAccepted(it)) => Err(Refusal::NotAccepted { what: it.kind }),
        Some(VoteValidity::NoRole) | None => Err(refused()),
    }
}

/// Refuses a requester's signature that no policy would count: each principal can vote only once.
///
/// # Errors
/// [`Refusal::NotAccepted`].
pub(crate) fn check_requester(
    step: &ApplyContext,
    caller: &Authenticated,
    request: &ApprovalRecord,
    signature: Option<&ApproverSignature>,
) -> Result<(), Refusal> {
    let state = &step.read();
    check_voter(state, caller)?;
    let Some(who) = &state.principal(step.principal) else { return Ok(()) };
    let vote = ApprovalVote {
        state,
        now: step.time,
        request,
        who,
        credential: caller.credential(),
        signature,
    };
    let needs = request.needs(state);
    let signed = needs.iter().filter(|need| need.policy.signing.is_required());
    match signed.map(|need| vote.as_requester(need)).min() {
        Some(VoteValidity::NotAccepted(it)) => Err(Refusal::NotAccepted { what: it.kind }),
        _ => Ok(()),
    }
}

/// Checks that a vote is signed where a policy requires it, and that any signature is valid.
///
/// # Errors
/// [`Refusal::Unsigned`], [`Refusal::SignatureInvalid`] or [`Refusal::SecurityKeyRequired`].
pub(crate) fn check_signature(
    step: &ApplyContext,
    caller: &Authenticated,
    request: &ApprovalRecord,
    signature: Option<&ApproverSignature>,
) -> Result<(), Refusal> {
    let state = step.read();
    let Some(signature) = signature else {
        return if awaits_requester(step, request) { Err(Refusal::Unsigned) } else { Ok(()) };
    };

    let who = &state.principal(step.principal).ok_or(Refusal::SignatureInvalid)?;
    let keyspace = state.seal().map(|seal| seal.keyspace);
    let is_of = |keyspace| signature.is_of(&request.statement(keyspace));
    if !signs_with(who, request, signature.key()) || !keyspace.is_some_and(is_of) {
        return Err(Refusal::SignatureInvalid);
    }

    let vote = ApprovalVote {
        state: &state,
        now: step.time,
        request,
        who,
        credential: caller.credential(),
        signature: Some(signature),
    };
    if !signature.key().is_security_key() && vote.needs_security_key() {
        return Err(Refusal::SecurityKeyRequired);
    }
    Ok(())
}

/// Whether a principal had a signing key before the request was made, and still has it.
fn signs_with(who: &PrincipalRecord, request: &ApprovalRecord, key: &SigningKey) -> bool {
    let since = who.added_at(&key.id());
    since.is_some_and(|since| since < request.requested_index)
}

/// Whether a policy requires signatures, so that the requester must sign too.
pub(crate) fn awaits_requester(step: &ApplyContext, request: &ApprovalRecord) -> bool {
    request.needs(&step.read()).iter().any(|need| need.policy.signing.is_required())
}

/// Whether the requester is authorized without the groups that its JWT asserts, which an issuer could forge.
fn has_own_role(state: &State<'_>, now: EntryTime, request: &ApprovalRecord) -> bool {
    if request.credential.asserted().is_empty()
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

impl ApprovalRecord {
    /// The largest number of votes that any applicable policy still lacks; `None` if no policy applies any more.
    pub fn missing_votes(&self, state: &State<'_>, now: EntryTime) -> Option<usize> {
        let missing = |need: &PolicyInForce| {
            usize::from(need.policy.quorum.get()).saturating_sub(count(state, now, self, need))
        };
        self.needs(state).iter().map(missing).max()
    }
}

/// How many distinct principals agree now: the requester, and approvers who still qualify. Where the policy requires
/// signatures, only those who have signed count.
fn count(
    state: &State<'_>,
    now: EntryTime,
    request: &ApprovalRecord,
    need: &PolicyInForce,
) -> usize {
    let asks = has_own_role(state, now, request);
    let signed = need.policy.signing.is_required();
    let mut agree: Vec<PrincipalId> = Vec::new();
    if let Some(who) = &state.principal(request.requested_by).filter(|_| asks && !signed) {
        let credential = Some(&request.credential);
        let vote = ApprovalVote { state, now, request, who, credential, signature: None };
        agree.extend((vote.as_requester(need) == VoteValidity::Counts).then_some(who.id));
    }
    for Approval { principal, signature, credential, .. } in &request.approvals {
        let found = state.principal(*principal);
        let Some(who) = &found.filter(|_| access::is_unrevoked(state, *principal, credential))
        else {
            continue;
        };
        let signature = signature.as_ref();
        let vote =
            ApprovalVote { state, now, request, who, credential: Some(credential), signature };
        let is_requester = asks && who.id == request.requested_by;
        let counts = is_requester && vote.as_requester(need) == VoteValidity::Counts
            || vote.as_approver(need) == VoteValidity::Counts;
        let key = signature.map(ApproverSignature::key).filter(|key| signs_with(who, request, key));
        let is_new = !agree.contains(principal) || Mutant::SamePrincipal.active();
        if is_new && counts && need.policy.signing.accepts(key) {
            agree.push(*principal);
        }
    }
    agree.len()
}
