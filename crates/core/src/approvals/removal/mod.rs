//! Commands that only take rights away, and whom they affect.
//!
//! Under dual control, an *approver* holds the policy's role, not narrowed, on the cluster or on a whole instance. That
//! depends on role bindings alone, which principals cannot change for themselves. An approver therefore cannot escape a
//! request for its removal by revoking or adding its own credentials.

// Layer: state
mod subject;

// Layer: rules
mod administrators;
mod approvers;
pub mod authority;
pub(crate) mod veto;

use crate::access::{Authenticated, HeldRoles, Resource};
use crate::ids::PrincipalId;
use crate::machine::command::Command;
use crate::machine::context::ApplyContext;
use crate::state::State;
use approvers::Approvers;
use subject::Removal;

/// Whether dual control requires two principals for a command, because it impairs an approver's ability to approve, or
/// because a mere approver removes an Administrator.
pub(crate) fn takes_two(step: &ApplyContext, who: &Authenticated, command: &Command) -> bool {
    let (state, now_ms) = (step.read(), step.time.rights_ms());
    let Some(approvers) = Approvers::under_dual_control(&state, now_ms) else { return false };
    let Some(removal) = Removal::of(&state, command) else { return false };

    let is_administrator = || {
        let held = HeldRoles::by(&state, step.principal, who.groups(), now_ms);
        let on = Resource::of_scope(&state, command.scope(&state));
        command.action().is_some_and(|action| held.administers(action, on))
    };
    (approvers.are_impaired_by(&removal)
        || (approvers.can_request(&removal) && !is_administrator()))
        && !authority::revokes_own_credential(&state, who, command, now_ms)
}

/// Whether disabling a principal is permanent, because it is an approver. Under dual control, only those count whose removal
/// takes two.
pub(crate) fn is_permanent(state: &State<'_>, principal: PrincipalId, now_ms: u64) -> bool {
    match Approvers::under_dual_control(state, now_ms) {
        Some(approvers) => approvers.include(principal),
        None => super::roster::is_approver(state, principal, now_ms),
    }
}

/// The principal from which a command only takes something, if it is a single one.
pub(super) fn loser(state: &State<'_>, command: &Command) -> Option<PrincipalId> {
    match Removal::of(state, command)? {
        Removal::Principal(id)
        | Removal::OtherRights(id)
        | Removal::Credential(id, _)
        | Removal::Membership(id, _) => Some(id),
        Removal::Token(token) => Some(token.principal),
        Removal::Binding(_)
        | Removal::Issuer(_)
        | Removal::CertificateKey(_)
        | Removal::Nothing => None,
    }
}

/// Whether a command only takes rights away, and there are any to take.
pub(super) fn takes_away(state: &State<'_>, command: &Command) -> bool {
    Removal::of(state, command).is_some_and(|removal| !removal.is_done(state))
}

/// Whether a command only takes rights away, and takes them from a member of `group`.
pub(super) fn affects_group(state: &State<'_>, command: &Command, group: &str) -> bool {
    Removal::of(state, command).is_some_and(|removal| {
        let principals = state.principals(None, usize::MAX);
        principals.iter().any(|it| it.groups.contains(group) && removal.affects(it))
    })
}

/// Whether a command only takes rights away, and may take those of an Administrator.
pub(super) fn may_affect_administrator(state: &State<'_>, command: &Command, now_ms: u64) -> bool {
    Removal::of(state, command).is_some_and(|removal| match removal {
        Removal::OtherRights(id) => administrators::include(state, id, now_ms),
        Removal::Issuer(_) => true,
        other => administrators::are_impaired_by(state, &other, now_ms),
    })
}
