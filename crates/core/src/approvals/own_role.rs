//! A person asks for a role for themselves, for a limited time.
//!
//! The request is a `BindRole` that its caller could not otherwise give. Every policy of the scope must approve it, and the
//! requester counts for none of them.

use super::policy::{ApprovalPolicy, CoveredActions};
use super::request_record::ApprovalRecord;
use super::requirements::{ApprovalPolicySource, PolicyInForce};
use crate::access::grant::{Scope, Subject};
use crate::access::roles::{Action, Role};
use crate::access::{Authenticated, HeldRoles, Resource};
use crate::machine::command::{BindRole, Command};
use crate::machine::context::ApplyContext;
use crate::state::State;
use crate::{feature_levels, limits};

/// Whether `command` binds a role to its caller, who is a person and has some role there already. Others must not learn
/// which keys exist.
pub fn is_own(state: &State<'_>, who: &Authenticated, command: &Command, now_ms: u64) -> bool {
    let Command::BindRole(bind) = command else { return false };
    let caller = who.caller().principal();
    let on = || Resource::of_scope(state, bind.grant.scope);

    bind.grant.subject == Subject::Principal(caller)
        && state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS
        && state.principal(caller).is_some_and(|it| it.can_approve() && !it.is_suspended())
        && HeldRoles::of(state, who, now_ms).on(on()).next().is_some()
}

/// Whether the caller may request `command` if it gives a reason: the role is its own, and ends soon enough.
pub fn may_ask(state: &State<'_>, who: &Authenticated, command: &Command, now_ms: u64) -> bool {
    let latest_ms = now_ms.saturating_add(limits::OWN_ROLE_MS);
    matches!(command, Command::BindRole(bind) if bind.until_ms.is_some_and(|ms| ms <= latest_ms))
        && is_own(state, who, command, now_ms)
}

/// Lets a request for a role expire when the role would, so that nobody approves it in vain.
pub(super) fn ending_with_role(step: &ApplyContext, mut request: ApprovalRecord) -> ApprovalRecord {
    if request.is_for_own_role()
        && let Command::BindRole(BindRole { until_ms: Some(until_ms), .. }) = request.command()
    {
        let left_ms = until_ms.saturating_sub(step.time.rights_ms());
        request.expires_at_ms = request.expires_at_ms.min(step.time.approvals_ms() + left_ms);
    }
    request
}

/// Returns the rule that one principal who could grant `role` must approve, unless the approvers of a policy could grant it.
pub(super) fn built_in_rule(
    policies: &[PolicyInForce],
    role: Role,
    place: Scope,
) -> Option<PolicyInForce> {
    let granter = if Role::Manager.may_grant(role) { Role::Manager } else { Role::Administrator };
    let covered = CoveredActions::Actions([Action::BindRole].into());
    let policy = ApprovalPolicy { role: granter, ..ApprovalPolicy::dual(covered) };

    let is_needed = policies.iter().all(|need| !need.policy.role.may_grant(role));
    is_needed.then_some(PolicyInForce { policy, place, source: ApprovalPolicySource::BuiltIn })
}
