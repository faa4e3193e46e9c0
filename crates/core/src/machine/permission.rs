//! Checks that the caller of a command may give it.

use super::context::ApplyContext;
use super::entry::Caller;
use super::outcome::Refusal;
use super::rules::{CommandRules, RequiredCaller};
use crate::access::caller::CredentialRef;
use crate::access::{self, Authenticated, HeldRoles, Resource};

/// Checks that the caller is authorized to submit this command.
pub(crate) fn permit(
    step: &ApplyContext,
    who: &Authenticated,
    command: &dyn CommandRules,
) -> Result<(), Refusal> {
    let given_by = command.about().given_by;
    if command.issues_credentials() && who.is_in_session() {
        return Err(Refusal::InSession);
    }
    // It could otherwise make a credential that counts for approvals.
    if command.issues_credentials() && matches!(who.credential(), Some(CredentialRef::AccessKey(_)))
    {
        return Err(Refusal::CredentialInvalid);
    }
    match (given_by, who.caller()) {
        (RequiredCaller::Cluster, Caller::Cluster)
        | (RequiredCaller::Custodian, Caller::Operator { .. } | Caller::Custodian)
        | (RequiredCaller::AnyPrincipal, Caller::Principal { .. }) => Ok(()),
        (RequiredCaller::Cluster | RequiredCaller::Custodian | RequiredCaller::AnyPrincipal, _)
        | (_, Caller::Cluster) => Err(Refusal::WrongCaller),
        (RequiredCaller::Principal(action), _) => {
            let (state, now_ms) = (step.read(), step.time.rights_ms());
            let on = Resource::in_scope(command.target(&state).scope(), step.key.as_ref());
            access::authorize_in_context(&state, who, action, on, access::CHECKED_BY_NODE, now_ms)
                .map(|_| ())
        }
    }
}

/// Checks that a command which can widen rights comes from a binding that is not narrowed.
pub(crate) fn permit_widening(
    step: &ApplyContext,
    who: &Authenticated,
    command: &dyn CommandRules,
) -> Result<(), Refusal> {
    let RequiredCaller::Principal(action) = command.about().given_by else { return Ok(()) };
    if !command.widens_rights(step) {
        return Ok(());
    }
    let on = Resource::in_scope(command.target(&step.read()).scope(), step.key.as_ref());
    HeldRoles::of(&step.read(), who, step.time.rights_ms()).permit_unrestricted(action, on)
}
