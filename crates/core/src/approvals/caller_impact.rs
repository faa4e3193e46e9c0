//! The commands that need approvals because of who submits them.
//!
//! A KeyAdmin must not gain the use of keys alone, and the holder of the CA key must not turn a certificate into a token.

use super::dual_control;
use super::privilege_impact::{PartImpact, PrivilegeImpact};
use crate::access::grant::Subject;
use crate::access::roles::Role;
use crate::access::shared_logins;
use crate::access::{Authenticated, HeldRoles, Resource};
use crate::machine::command::{BindRole, Command};
use crate::machine::context::ApplyContext;

/// Returns the privilege impact of `command` from this caller, and whether `dual-control` requires approval for it.
pub(crate) fn judge(
    step: &ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> (PrivilegeImpact, bool) {
    if let Command::ApplyManifest(manifest) = command {
        return super::manifest::judge::judge(step, who, manifest);
    }
    if let Command::BindRole(BindRole { grant, .. }) = command
        && who.is_asking_for_role()
    {
        let stake = PrivilegeImpact::OwnRole(grant.role, grant.scope);
        return (stake, dual_control::is_on(&step.read()));
    }

    let stake = command.rules().stake(step);
    let Some((action, extra)) = command.action().zip(of_caller(step, who, command)) else {
        return (stake, dual_control::takes_two(step, who, command));
    };

    let scope = command.scope(&step.read());
    let parts = [stake, extra].map(|stake| PartImpact { action, scope, stake });
    (PrivilegeImpact::Parts(parts.to_vec()), dual_control::is_on(&step.read()))
}

fn of_caller(
    step: &ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Option<PrivilegeImpact> {
    if dual_control::opens_keys(step, who, command) && acts_as_key_admin(step, who, command) {
        return Some(PrivilegeImpact::Promise);
    }

    let may_be_ca = command.rules().issues_credentials()
        && step.counts_people()
        && shared_logins::is_unpinned(&step.read(), who)
        && gives_own_credential(step, command);
    may_be_ca.then_some(PrivilegeImpact::As(Subject::Principal(step.principal)))
}

/// Whether the caller is a KeyAdmin where the command acts, and has no other role that permits all of the command.
fn acts_as_key_admin(step: &ApplyContext, who: &Authenticated, command: &Command) -> bool {
    let on = Resource::in_scope(command.scope(&step.read()), step.key.as_ref());
    let held = HeldRoles::of(&step.read(), who, step.time.rights_ms());
    let grants = matches!(command, Command::BindRole(_));
    let suffices = |role: Role| role == Role::Manager || (grants && role == Role::Administrator);

    held.on(on).any(|it| it.role == Role::KeyAdmin)
        && !held.on(on).any(|it| it.is_unrestricted() && suffices(it.role))
}

fn gives_own_credential(step: &ApplyContext, command: &Command) -> bool {
    let own = step.principal;
    matches!(command, Command::CreateToken(it) if it.principal == own)
        || matches!(command, Command::AddCredential(it) if it.principal == own)
        || matches!(command, Command::OnboardPrincipal(it) if it.principal_id() == own)
        || matches!(command, Command::OnboardTeam(team) if team.people.iter().any(|it| it.principal_id() == own))
}
