//! The checks of a principal who wants to approve or reject a request.

use super::ballot::{Ballot, Validity, issuer_changed};
use super::request_record::ApprovalRecord;
use super::signing::{ApproverSignature, SigningKey, SigningRule};
use crate::access::Authenticated;
use crate::access::Resource;
use crate::access::caller::{Caller, CredentialRef};
use crate::access::model::PrincipalRecord;
use crate::access::roles::Role;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{IssuerProblem, Refusal};
use crate::mutants::Mutant;
use crate::state::State;
use crate::state::view::StateView;
use crate::time::EntryTime;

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

/// Whether a request is waiting for this principal, which is one of its approvers and has not approved yet.
pub fn awaits(
    state: &State<'_>,
    who: &PrincipalRecord,
    request: &ApprovalRecord,
    now: EntryTime,
) -> bool {
    let ballot = Ballot { state, now, request, who, credential: None, key: None };
    request.takes_votes(state, now.approvals_ms())
        && request.requested_by != who.id
        && !ballot.has_agreed()
        && request.needs(state).iter().any(|need| ballot.as_approver(need) == Validity::Counts)
}

/// The names of some principals whose approval would count now.
pub fn awaited(
    state: &State<'_>,
    view: &StateView,
    request: &ApprovalRecord,
    now: EntryTime,
) -> Vec<String> {
    let needs = request.needs(state);
    let can_add = |who: &PrincipalRecord| {
        let ballot = Ballot { state, now, request, who, credential: None, key: None };
        !ballot.has_agreed()
            && needs.iter().any(|need| ballot.adds_to(need))
            && keys_or_none(who).any(|key| Ballot { key, ..ballot }.makes_progress())
    };
    let instances =
        needs.iter().filter_map(|need| Resource::of_scope(state, need.place).instance());
    let holders = view.principals_of(view.subjects_near(instances));
    let able = holders.into_iter().filter_map(|id| state.principal(id)).filter(can_add);
    able.map(|who| who.name).take(limits::NAMED_APPROVERS).collect()
}

/// Checks that the credential of `caller` lets it reject a request at `now`.
///
/// # Errors
/// [`Refusal::NoApprover`], [`Refusal::NotAccepted`], or the reason why the credential does not count.
pub fn check_vote(
    state: &State<'_>,
    now: EntryTime,
    caller: &Authenticated,
    request: &ApprovalRecord,
) -> Result<(), Refusal> {
    let who = &voter(state, caller, request)?;
    Ballot { state, now, request, who, credential: caller.credential(), key: None }
        .check_approver(caller)
}

/// Checks that an approval of `caller` would count, if it is signed with the right key.
///
/// # Errors
/// The refusal that the approval would get.
pub fn check_beforehand(
    state: &State<'_>,
    now: EntryTime,
    caller: &Authenticated,
    request: &ApprovalRecord,
) -> Result<(), Refusal> {
    let who = &voter(state, caller, request)?;
    let mut verdict = Ok(());
    for key in keys_or_none(who) {
        let ballot = Ballot { state, now, request, who, credential: caller.credential(), key };
        verdict = ballot.check_approval(caller, true).and_then(|()| ballot.check_progress());
        if verdict.is_ok() {
            break;
        }
    }
    verdict
}

/// Checks an approval, with its signature.
///
/// # Errors
/// The reason why the approval does not count.
pub(crate) fn check_approval(
    step: &ApplyContext,
    caller: &Authenticated,
    request: &ApprovalRecord,
    signature: Option<&ApproverSignature>,
) -> Result<(), Refusal> {
    let state = &step.read();
    let who = &voter(state, caller, request)?;
    let key = signature.map(ApproverSignature::key);
    let ballot =
        Ballot { state, now: step.time, request, who, credential: caller.credential(), key };

    let keyspace = state.seal().map(|seal| seal.keyspace);
    let is_genuine = signature.is_some_and(|signature| {
        keyspace.is_some_and(|keyspace| signature.is_of(&request.statement(keyspace)))
    });
    ballot.check_approval(caller, is_genuine)?;
    ballot.check_progress()
}

fn voter(
    state: &State<'_>,
    caller: &Authenticated,
    request: &ApprovalRecord,
) -> Result<PrincipalRecord, Refusal> {
    state.principal(caller.caller().principal()).ok_or_else(|| no_approver(state, request))
}

fn no_approver(state: &State<'_>, request: &ApprovalRecord) -> Refusal {
    let role = request.needs(state).first().map_or(Role::Manager, |need| need.policy.role);
    Refusal::NoApprover { role }
}

/// The ways in which a principal could approve: unsigned, and with each of its keys.
fn keys_or_none(who: &PrincipalRecord) -> impl Iterator<Item = Option<&SigningKey>> {
    [None].into_iter().chain(who.signing_keys().map(Some))
}

impl ApprovalRecord {
    /// Whether the request needs signatures, and each policy that needs them allows passkeys. Otherwise a passkey would waste
    /// its owner's only vote.
    pub fn allows_passkeys(&self, state: &State<'_>) -> bool {
        let rules = self.needs(state).into_iter().map(|need| need.policy.signing);
        rules.max().is_some_and(SigningRule::allows_passkeys)
    }
}

impl Ballot<'_> {
    fn has_agreed(self) -> bool {
        self.request.approvals.iter().any(|approval| approval.principal == self.who.id)
    }

    /// `is_genuine` says whether the signature of `self.key` is of this request.
    fn check_approval(self, caller: &Authenticated, is_genuine: bool) -> Result<(), Refusal> {
        let needs = self.request.needs(self.state);
        let is_signed = needs.iter().any(|need| need.policy.signing.is_required());
        if self.credential.is_some_and(CredentialRef::never_votes) && !self.needs_no_login() {
            return Err(Refusal::CredentialInvalid);
        }

        // Making the request is all that the requester can do, unless a policy requires a signature.
        let is_requester = self.request.requested_by == self.who.id;
        if (self.has_agreed() || (is_requester && !is_signed)) && !Mutant::SamePrincipal.active() {
            return Err(Refusal::AgreedBefore);
        }
        if is_requester && !Mutant::SamePrincipal.active() {
            self.check_login(caller)?;
            let signed = needs.iter().filter(|need| need.policy.signing.is_required());
            if let Some(Validity::NotAccepted(it)) =
                signed.map(|need| self.as_requester(need)).min()
            {
                return Err(Refusal::NotAccepted { what: it.kind });
            }
        } else {
            self.check_approver(caller)?;
        }

        match self.key {
            None if is_signed => Err(Refusal::Unsigned),
            Some(key) if !self.signs_with(key) || !is_genuine => Err(Refusal::SignatureInvalid),
            Some(key) if key.is_passkey() && !self.request.allows_passkeys(self.state) => {
                Err(Refusal::PasskeyNotAllowed)
            }
            Some(key) if !key.is_security_key() && self.needs_security_key() => {
                Err(Refusal::SecurityKeyRequired)
            }
            None | Some(_) => Ok(()),
        }
    }

    fn check_progress(self) -> Result<(), Refusal> {
        let is_useless = self.request.counts_people.is_some() && !self.makes_progress();
        if is_useless { Err(Refusal::VoteAddsNothing) } else { Ok(()) }
    }

    fn check_approver(self, caller: &Authenticated) -> Result<(), Refusal> {
        self.check_login(caller)?;
        let refused = || no_approver(self.state, self.request);
        let is_usable =
            |credential: &CredentialRef| !credential.never_votes() && self.has_older(credential);
        if !self.credential.is_some_and(is_usable) && !self.needs_no_login() {
            return Err(refused());
        }

        match self.request.needs(self.state).iter().map(|need| self.as_approver(need)).min() {
            Some(Validity::Counts) => Ok(()),
            Some(Validity::NotAccepted(it)) => Err(Refusal::NotAccepted { what: it.kind }),
            Some(Validity::Unpinned) => Err(Refusal::UnpinnedCertificate),
            Some(Validity::NoRole) | None => Err(refused()),
        }
    }

    /// Refuses a vote from an outdated session or a shared login.
    fn check_login(self, caller: &Authenticated) -> Result<(), Refusal> {
        check_session(self.state, caller)?;
        if self.credential.is_some_and(|it| it.is_shared_login(self.state))
            && !self.needs_no_login()
        {
            return Err(IssuerProblem::CannotVote.into());
        }
        Ok(())
    }

    fn needs_no_login(self) -> bool {
        self.request.needs(self.state).iter().any(|need| self.is_by_key(need))
    }

    /// Whether signing with an ordinary key would waste the principal's only vote. A principal who cannot meet a policy's
    /// demand for security keys can still vote under the request's other policies, which may depend on that vote.
    fn needs_security_key(self) -> bool {
        let needs = self.request.needs(self.state).into_iter();
        let (strict, others): (Vec<_>, Vec<_>) =
            needs.partition(|need| need.policy.signing.needs_security_key());
        if strict.is_empty() {
            return false;
        }

        let has_security_key =
            self.who.signing_keys().any(|key| key.is_security_key() && self.signs_with(key));
        let with_any_key = Self { key: None, ..self };

        (has_security_key && strict.iter().any(|need| with_any_key.adds_to(need)))
            || !others.iter().any(|need| self.adds_to(need))
    }
}
