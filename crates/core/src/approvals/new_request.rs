//! Opening an approval request.

use super::policy::ApprovalQuorum;
use super::request_record::{ApprovalRecord, ApprovalState};
use super::request_state::{basis, derive_id, end};
use super::requirements::{ApprovalCheckInput, PolicyInForce};
use super::{PrivilegeImpact, manifest, preconditions, removal, repeated, votes};
use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::ids::ApprovalId;
use crate::keys::history::EventKind;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{LimitKind, Refusal};
use std::collections::BTreeSet;

/// Creates an approval request and returns its id. Reuses the principal's open request for the same command.
pub(crate) fn ask(
    step: &mut ApplyContext,
    who: &Authenticated,
    name: &str,
    guarded: ApprovalCheckInput<'_>,
    needs: &[PolicyInForce],
    command: Vec<u8>,
) -> Result<ApprovalId, Refusal> {
    // Only principals can request approvals; the other kinds of caller have their own commands.
    let credential = who.credential().ok_or(Refusal::WrongCaller)?;
    let state = step.read();
    votes::check_session(&state, who)?;
    let before = state.approvals_of(step.principal);
    let is_open = |found: &ApprovalRecord| found.takes_votes(&state, step.time.approvals_ms());
    // A request that lacks the requester's vote does not stand in for one that has it.
    let counts_as_much =
        |found: &ApprovalRecord| !credential.can_vote(&state) || found.credential.can_vote(&state);
    // The holder of the CA key could withdraw a request that it has made in the principal's name.
    let principal = state.principal(step.principal).filter(|_| step.has_safe_defaults());
    let may_be_forged = |found: &ApprovalRecord| {
        found.credential != *credential
            && principal.as_ref().is_some_and(|it| it.is_unpinned(&found.credential))
    };
    if let Some(found) = before.iter().find(|found| {
        is_open(found)
            && !may_be_forged(found)
            && counts_as_much(found)
            && found.accepted.unwrap_or_default().includes(step.accepted)
            && repeated::is_request_for(step, found, name, &command)
    }) {
        return Ok(found.id);
    }
    let before = match guarded.stake {
        PrivilegeImpact::Manifest(_) => make_room_for_manifest(step, before, guarded.scope, needs)?,
        _ => before,
    };
    let state = step.read();
    if before.len() >= limits::APPROVALS_PER_PRINCIPAL {
        let is_over =
            |found: &&ApprovalRecord| found.state_at(&state, step.time.approvals_ms()).is_over();
        let oldest = before.iter().find(is_over).cloned();
        let limit = limits::APPROVALS_PER_PRINCIPAL as u64;
        let oldest = oldest.ok_or(Refusal::Limit { what: LimitKind::Approvals, limit })?;
        make_room(step, oldest);
    }
    let life_ms = needs.iter().map(|need| need.policy.life_ms).min().unwrap_or_default();
    let record = ApprovalRecord {
        id: derive_id(step.now_ms, step.index, step.request),
        command,
        name: name.to_owned(),
        action: guarded.action,
        scope: guarded.scope,
        stake: guarded.stake.clone(),
        requested_by: step.principal,
        request: step.request,
        requested_at_ms: step.now_ms,
        requested_index: step.index,
        quorum: needs.iter().map(|need| need.policy.quorum).max().unwrap_or(ApprovalQuorum::TWO),
        expires_at_ms: step.time.approvals_ms().saturating_add(life_ms),
        approvals: Vec::new(),
        basis: basis(&step.read(), guarded.scope),
        state: ApprovalState::Open,
        over_ms: None,
        credential: credential.clone(),
        rewrapped: None,
        recovered_at_ms: None,
        held_until_ms: None,
        unmet: None,
        collected_at_ms: None,
        archived: None,
        salted_basis: None,
        accepted: step.accepted.stored(),
        counts_people: step.has_safe_defaults().then_some(true),
        uses: None,
        unmade: unmade(guarded.stake),
        bulk: None,
        reason: None,
        closing_reason: None,
        implied: Some(guarded.implied.to_vec()).filter(|implied| !implied.is_empty()),
        takes_two: guarded.takes_two.then_some(true),
    };
    let record = ApprovalRecord { unmet: preconditions::unmet(step, &record.command()), ..record };
    let record = removal::veto::detach_from_key(step, record);
    let record = super::own_role::ending_with_role(step, record);
    step.state.put_approval(&record);
    let about = step.key.clone();
    step.announce(about.as_ref(), EventKind::ApprovalWaits { approval: record.id });
    Ok(record.id)
}

/// Archives the requester's closed manifests, which are too large to be read with each new request. Returns the other requests.
fn make_room_for_manifest(
    step: &mut ApplyContext,
    requests: Vec<ApprovalRecord>,
    scope: Scope,
    needs: &[PolicyInForce],
) -> Result<Vec<ApprovalRecord>, Refusal> {
    let (closed, kept): (Vec<_>, Vec<_>) = requests.into_iter().partition(|it| {
        it.manifest().is_some() && it.state_at(&step.read(), step.time.approvals_ms()).is_over()
    });
    let open = kept.iter().filter(|it| it.manifest().is_some()).count();
    manifest::request::check(step, scope, needs, open)?;

    closed.into_iter().for_each(|request| make_room(step, request));
    Ok(kept)
}

/// Before the first vote, no part of a proposal has a maker.
fn unmade(stake: &PrivilegeImpact) -> Option<BTreeSet<Action>> {
    let PrivilegeImpact::Manifest(impact) = stake else { return None };
    impact.needs.iter().find(|(need, _)| need.is_of_proposal()).map(|(_, actions)| actions.clone())
}

/// Takes a closed request out of its requester's recent ones.
fn make_room(step: &mut ApplyContext, request: ApprovalRecord) {
    if !step.has_complete_records() {
        return step.state.delete_approval(&request);
    }

    // No entry may have stored yet that the request is void or has expired.
    let id = request.id;
    if !request.state.is_over() {
        let state = request.state_at(&step.read(), step.time.approvals_ms());
        end(step, request, state);
    }

    if let Some(closed) = step.read().approval(id) {
        step.state.archive_approval(closed);
    }
}
