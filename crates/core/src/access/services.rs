//! Services: principals that belong to one instance, whose team manages them.
//!
//! A service is named `INSTANCE/NAME`. No other principal has a slash in its name, so teams cannot take each other's names.
//! It holds nothing outside its instance, its votes never count, and it is deleted with the instance.

use super::credentials::Credential;
use super::grant::{Scope, Subject};
use super::model::PrincipalRecord;
use super::principal_helpers;
use super::resource::Resource;
use crate::ids::PrincipalId;
use crate::instances::model::InstanceRecord;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Refusal, TeamProblem};
use crate::machine::rules::CommandTarget;
use crate::state::State;
use conclave_formats::names::qualified;

/// The target of a command on a principal: the instance of a service, or else the cluster.
pub(crate) fn target(state: &State<'_>, principal: Option<PrincipalId>) -> CommandTarget {
    let found = principal.and_then(|id| state.principal(id));
    CommandTarget::Place(found.map_or(Scope::Cluster, |it| it.scope()))
}

/// The target of a command that creates a principal with this name.
pub(crate) fn target_of_name(state: &State<'_>, name: &str) -> CommandTarget {
    let instance = qualified::split(name).0.and_then(|instance| state.instance_named(instance));
    CommandTarget::Place(instance.map_or(Scope::Cluster, Scope::Instance))
}

/// Looks up a principal that is to get something on the resource `on`.
pub(crate) fn find_for(
    step: &ApplyContext,
    id: PrincipalId,
    on: Resource,
) -> Result<PrincipalRecord, Refusal> {
    let principal = principal_helpers::find(step.state, id)?;
    if !on.is_in(principal.scope()) {
        return Err(TeamProblem::OutsideInstance.into());
    }
    Ok(principal)
}

/// Refuses a credential that `owner` cannot have because it is a service.
pub(crate) fn check_credential(
    state: &State<'_>,
    owner: &PrincipalRecord,
    credential: &Credential,
) -> Result<(), TeamProblem> {
    let Some(instance) = owner.instance.and_then(|id| state.instance(id)) else { return Ok(()) };
    if instance.may_link(credential) { Ok(()) } else { Err(TeamProblem::ForeignLogin) }
}

/// Removes the subjects and certificate names of services that no login prefix of `instance` covers any more.
pub(crate) fn unlink_foreign(step: &mut ApplyContext, instance: &InstanceRecord) {
    for mut service in step.read().services(instance) {
        let foreign: Vec<_> = service.credentials().filter(|it| !instance.may_link(it)).collect();
        for credential in &foreign {
            principal_helpers::remove_credential(step.state, &mut service, &credential.id());
        }
        if !foreign.is_empty() {
            step.state.put_principal(&service);
        }
    }
}

/// Deletes the services and subscriptions of an instance that is being removed.
pub(crate) fn remove_all(step: &mut ApplyContext, instance: &InstanceRecord) {
    let services = step.read().services(instance);
    let is_service = |id: PrincipalId| services.iter().any(|it| it.id == id);

    for subscription in step.read().subscriptions() {
        if subscription.instance == Some(instance.id) || is_service(subscription.owner) {
            step.state.delete_subscription(&subscription);
        }
    }
    if services.is_empty() {
        return;
    }

    for token in step.read().tokens(None, usize::MAX) {
        if is_service(token.principal) {
            step.state.delete_token(token.id);
        }
    }
    for service in &services {
        for binding in step.read().bindings_of(&Subject::Principal(service.id)) {
            step.state.delete_binding(&binding.grant);
        }
        step.state.delete_delivery(crate::ids::RecipientId(service.id.0));
        step.state.delete_principal(service);
    }
}
