//! Raises an event for each command that has given or taken access.

use super::model::AccessChange;
use crate::access::grant::{Scope, Subject};
use crate::ids::PrincipalId;
use crate::keys::history::EventKind;
use crate::machine::command::{BindRole, Command, CreateKey, UnbindRole};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Effect;
use crate::state::State;

/// Call this after `command` has been applied.
pub(crate) fn announce(step: &mut ApplyContext, command: &Command, effect: &Effect) {
    if !step.has_safe_defaults() {
        return;
    }
    if matches!(command, Command::OnboardPrincipal(_) | Command::OnboardTeam(_)) {
        command.access_parts().iter().for_each(|part| announce(step, part, effect));
    }
    if let Some(change) = describe(&step.read(), command, effect) {
        step.announce(None, EventKind::AccessChanged { change: Box::new(change) });
    }
}

fn describe(state: &State<'_>, command: &Command, effect: &Effect) -> Option<AccessChange> {
    let change = |scope, subject, role| {
        Some(AccessChange { command: command.name().to_owned(), scope, subject, role })
    };
    let of_principal =
        |id: PrincipalId| change(state.principal(id)?.scope(), Some(Subject::Principal(id)), None);
    let names_principals = |create: &CreateKey| {
        let policy = create.options.as_ref().and_then(|it| it.access_policy.as_ref());
        policy.is_some_and(|policy| !policy.allowances.is_empty())
    };

    match (command, effect) {
        (
            Command::BindRole(BindRole { grant, .. }) | Command::UnbindRole(UnbindRole { grant }),
            _,
        ) => change(grant.scope, Some(grant.subject.clone()), Some(grant.role)),
        (Command::CreatePrincipal(create), _) if create.certificate.is_some() => {
            of_principal(create.id)
        }
        (Command::CreateToken(create), _) => of_principal(create.principal),
        (Command::AddCredential(add), _) => of_principal(add.principal),
        (Command::RevokeToken(revoke), _) => of_principal(state.token(revoke.token)?.principal),
        (
            Command::RevokeCredential(_) | Command::DisablePrincipal(_) | Command::SetSuspension(_),
            Effect::Principal(id),
        ) => of_principal(*id),
        (Command::SetGroupMember(set), _) => of_principal(set.principal),
        (Command::OnboardTeam(team), _)
            if !team.add_prefixes.is_empty() || !team.remove_prefixes.is_empty() =>
        {
            change(Scope::Instance(team.instance), None, None)
        }
        (Command::CreateKey(create), _) if names_principals(create) => {
            change(Scope::Key(create.key), None, None)
        }
        (
            Command::PutAccessDocument(_)
            | Command::RemoveAccessDocument(_)
            | Command::RetireGrant(_)
            | Command::AcceptApprovers(_)
            | Command::AddIssuer(_)
            | Command::RemoveIssuer(_),
            _,
        ) => change(command.scope(state), None, None),
        _ => None,
    }
}
