//! The few commands that a principal may submit without the role Administrator, even while it is suspended.
//!
//! Every principal may revoke its own credentials. Under dual control, a cluster-wide approver may also suspend another
//! approver, and request a resumption or an approver's removal. One person can take away all other rights of an approver,
//! so these commands must not depend on them.

use super::{Approvers, Removal};
use crate::access::Authenticated;
use crate::access::roles::{Action, Role};
use crate::approvals::ApprovalRecord;
use crate::feature_levels;
use crate::machine::command::Command;
use crate::state::State;

/// Whether the caller may submit `command` as if it were an Administrator.
pub fn covers(state: &State<'_>, who: &Authenticated, command: &Command, now_ms: u64) -> bool {
    if !command.action().is_some_and(can_cover) {
        return false;
    }
    if revokes_own_credential(state, who, command) {
        return true;
    }
    let Some(approvers) = approvers_with_caller(state, who, now_ms) else { return false };

    match Removal::of(state, command) {
        // Otherwise the first approver to suspend the others could go on sealing the cluster.
        Some(Removal::OtherRights(id)) if who.is_suspended() => approvers.include_cluster_wide(id),
        Some(Removal::OtherRights(id)) => approvers.include(id),
        Some(removal) if approvers.are_impaired_by(&removal) => true,
        _ => is_resumption(command) || is_done(state, command),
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
        || is_done(state, &command);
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
) -> bool {
    let owner = match command {
        Command::RevokeToken(revoke) => state.token(revoke.token).map(|token| token.principal),
        Command::RevokeCredential(revoke) => state.owner_of(&revoke.credential),
        _ => None,
    };

    owner == Some(who.caller().principal())
        && can_vote(state, who)
        && state.machine().feature_level() >= feature_levels::APPROVER_REMOVAL
}

fn approvers_with_caller<'a>(
    state: &'a State<'a>,
    who: &Authenticated,
    now_ms: u64,
) -> Option<Approvers<'a>> {
    let approvers = Approvers::under_dual_control(state, now_ms)?;
    (approvers.include_cluster_wide(who.caller().principal()) && can_vote(state, who))
        .then_some(approvers)
}

fn can_vote(state: &State<'_>, who: &Authenticated) -> bool {
    who.credential().is_some_and(|credential| credential.can_vote(state))
}

fn is_resumption(command: &Command) -> bool {
    matches!(command, Command::SetSuspension(set) if !set.suspended)
}

/// Whether a removal has nothing left to remove. A requester who repeats it should learn that, and not be denied.
fn is_done(state: &State<'_>, command: &Command) -> bool {
    match command {
        Command::DisablePrincipal(disable) => {
            state.principal(disable.principal).is_some_and(|principal| principal.disabled)
        }
        Command::RevokeToken(revoke) => {
            state.token(revoke.token).is_some_and(|token| token.revoked)
        }
        Command::RevokeCredential(revoke) => state.owner_of(&revoke.credential).is_none(),
        Command::SetGroupMember(set) if !set.member => state
            .principal(set.principal)
            .is_some_and(|principal| !principal.groups.contains(&set.group)),
        Command::RemoveIssuer(remove) => state.issuer(&remove.name).is_none(),
        _ => false,
    }
}
