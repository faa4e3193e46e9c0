//! The few commands that a principal may submit without the role Administrator, even while it is suspended.
//!
//! Every principal may revoke its own credentials. Under dual control, a cluster-wide approver may also suspend another
//! approver or an Administrator, and request their removal, a resumption, or an Administrator for a cluster that has none.
//! One person can take away all other rights of an approver, so these commands must not depend on them.

use super::administrators;
use super::approvers::Approvers;
use super::subject::Removal;
use crate::access::entitlements;
use crate::access::roles::{Action, Role};
use crate::access::{Authenticated, role_holders};
use crate::approvals::accepted_approvers;
use crate::approvals::entitlement::Entitlement;
use crate::approvals::request_record::ApprovalRecord;
use crate::feature_levels;
use crate::machine::command::Command;
use crate::state::State;

/// Whether the caller may submit `command` as if it were an Administrator.
pub fn covers(state: &State<'_>, who: &Authenticated, command: &Command, now_ms: u64) -> bool {
    if !command.action().is_some_and(can_cover) {
        return false;
    }
    if revokes_own_credential(state, who, command, now_ms) {
        return true;
    }
    let Some(approvers) = approvers_with_caller(state, who, now_ms) else { return false };

    match Removal::of(state, command) {
        Some(Removal::OtherRights(id)) => {
            // Otherwise the first approver to suspend the others could go on sealing the cluster.
            let is_approver = if who.is_suspended() {
                approvers.include_cluster_wide(id)
            } else {
                approvers.include(id)
            };
            is_approver || (approvers.counts_people && administrators::include(state, id, now_ms))
        }
        Some(removal) => {
            approvers.are_impaired_by(&removal)
                || approvers.can_request(&removal)
                || removal.is_done(state)
        }
        None => {
            let has_none =
                || !role_holders::usable_roles(state, now_ms).contains(&Role::Administrator);
            is_resumption(command)
                || (approvers.counts_people && appoints_administrator(state, command) && has_none())
        }
    }
}

/// Whether [`covers`] can hold for a command with this action.
pub fn can_cover(action: Action) -> bool {
    matches!(action, Action::ManagePrincipals | Action::BindRole)
}

/// The approvers' role, if dual control is on and the caller holds that role cluster-wide, with a credential that can vote.
pub fn approver_role(state: &State<'_>, who: &Authenticated, now_ms: u64) -> Option<Role> {
    approvers_with_caller(state, who, now_ms).map(|approvers| approvers.policy.role)
}

/// Whether the requester of a stored request needs no other role than that of an approver. Whether the subject is still an
/// approver does not matter: its binding may have expired while it keeps other roles.
pub(crate) fn covers_request(state: &State<'_>, request: &ApprovalRecord, now_ms: u64) -> bool {
    if request.takes_two.is_none() || !can_cover(request.action) {
        return false;
    }

    let command = request.command();
    let is_covered = Removal::of(state, &command).is_some()
        || is_resumption(&command)
        || (request.counts_people.is_some() && appoints_administrator(state, &command));
    is_covered
        && Approvers::under_dual_control(state, now_ms)
            .is_some_and(|approvers| approvers.include_cluster_wide(request.requested_by))
}

/// Whether the caller revokes a credential of its own, which needs no role and never waits. A child token or a shared login
/// does not stand for the principal itself, and must not lock it out.
pub(crate) fn revokes_own_credential(
    state: &State<'_>,
    who: &Authenticated,
    command: &Command,
    now_ms: u64,
) -> bool {
    let principal = who.caller().principal();
    let Some(removal) = Removal::of(state, command) else { return false };
    let is_own = matches!(&removal, Removal::Token(token) if token.principal == principal)
        || matches!(&removal, Removal::Credential(owner, _) if *owner == principal);
    if !is_own
        || !can_vote(state, who)
        || state.machine().feature_level() < feature_levels::APPROVER_REMOVAL
    {
        return false;
    }

    let approvers = Approvers::under_dual_control(state, now_ms);
    let is_guarded = approvers.is_some_and(|it| it.counts_people && it.are_impaired_by(&removal));
    !is_guarded || outranks(state, who, &removal)
}

/// Whether an approver's credential may revoke another one alone. Somebody else may hold a token that they created for the
/// approver, or a certificate from the CA key, and must not take away what the approver had before.
fn outranks(state: &State<'_>, who: &Authenticated, removal: &Removal<'_>) -> bool {
    let Some((owner, shown)) = state.principal(who.caller().principal()).zip(who.credential())
    else {
        return false;
    };
    if owner.is_unpinned(shown) {
        return false;
    }
    let newest = |found: Vec<Entitlement>| found.iter().map(|it| it.index).max();

    let revoked = if let Removal::Credential(_, credential) = removal {
        if shown.credential_id() == Some(credential.id()) {
            return true;
        }
        entitlements::of_credential(state, &owner, credential)
    } else if let Removal::Token(token) = removal {
        entitlements::of_token(token)
    } else {
        return false;
    };
    newest(accepted_approvers::of_call(state, &owner, shown)) <= newest(revoked)
}

fn approvers_with_caller<'a>(
    state: &'a State<'a>,
    who: &Authenticated,
    now_ms: u64,
) -> Option<Approvers<'a>> {
    let approvers = Approvers::under_dual_control(state, now_ms)?;
    let has_login = approvers.votes_by_key() || can_vote(state, who);
    (approvers.include_cluster_wide(who.caller().principal()) && has_login).then_some(approvers)
}

fn can_vote(state: &State<'_>, who: &Authenticated) -> bool {
    who.credential().is_some_and(|credential| credential.can_vote(state))
}

fn is_resumption(command: &Command) -> bool {
    matches!(command, Command::SetSuspension(set) if !set.suspended)
}

fn appoints_administrator(state: &State<'_>, command: &Command) -> bool {
    let Command::BindRole(bind) = command else { return false };
    bind.grant.administers_cluster()
        && state.binding(&bind.grant).is_none_or(|former| !bind.is_within(&former))
}
