//! Resolves the names of principals. Those of services include their instance, which their own team can omit.

use super::call_context::CallContext;
use super::read_point::{AccessTarget, ViewAndTime};
use super::validate::PrincipalSelector;
use super::visibility::Visibility;
use crate::error::ApiError;
use conclave_core::access::model::PrincipalRecord;
use conclave_core::access::roles::Action;
use conclave_core::access::{HeldRoles, Resource};
use conclave_core::ids::{InstanceId, PrincipalId};
use conclave_core::machine::command::Scope;
use conclave_core::machine::outcome::ObjectKind;
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use std::borrow::Cow;
use std::collections::BTreeSet;

impl ViewAndTime {
    /// Resolves a principal selector. The service of an instance in which the caller has no role is not found.
    ///
    /// A name without an instance can mean a principal of the cluster, or a service of the call's instance. Each caller gets
    /// its own kind first, so that a team cannot divert a central stop by creating a service, nor the other way round.
    pub fn principal(
        &self,
        call: &CallContext,
        state: &State<'_>,
        selector: &PrincipalSelector,
    ) -> Result<PrincipalId, ApiError> {
        let who = self.authenticate(call)?;
        let held = self.held(&who);
        let found = match selector {
            PrincipalSelector::Id(id) => Some(*id),
            PrincipalSelector::Name(name) => {
                let as_given = state.principal_named(name);
                let in_team = self.in_team(call, &held, Action::ListAccess, name);
                let service = in_team.and_then(|name| state.principal_named(&name));
                match held.permit(Action::ListAccess, Resource::Cluster) {
                    Ok(_) => as_given.or(service),
                    Err(_) => service.or(as_given),
                }
            }
        };

        let is_visible = |id: &PrincipalId| match state.principal(*id) {
            Some(found) => {
                *id == who.caller().principal()
                    || found
                        .instance
                        .is_none_or(|id| Visibility::of_any_role(&held, state).has_instance(id))
            }
            // Central staff can search the audit log for a service that is gone.
            None => held.on(Resource::Cluster).next().is_some(),
        };
        found.filter(is_visible).ok_or_else(|| ApiError::not_found(ObjectKind::Principal, selector))
    }

    /// Returns the full name of a new principal. The Administrator of an instance can only mean a service.
    pub fn name_of_new_principal(
        &self,
        call: &CallContext,
        name: &str,
    ) -> Result<String, ApiError> {
        let held = self.held(&self.authenticate(call)?);
        let is_central = held.permit(Action::ManagePrincipals, Resource::Cluster).is_ok();
        let in_team = self.in_team(call, &held, Action::ManagePrincipals, name);
        Ok(in_team.filter(|_| !is_central).unwrap_or_else(|| name.to_owned()))
    }

    /// Checks that the caller has `action` on the cluster or on some instance, and returns where. An instance whose rules refuse
    /// the caller's address is left out.
    pub fn instances_with(&self, call: &CallContext, action: Action) -> Result<Reach, ApiError> {
        let held = self.held(&self.authenticate(call)?);
        let own = whole_instances(&held, action);
        if own.is_empty() || held.permit(action, Resource::Cluster).is_ok() {
            return self.judge(call, action).map(|_| Reach::Cluster);
        }

        let admitted = own.iter().map(|id| self.admit(call, action, *id).map(|()| *id));
        let (admitted, refused): (Vec<_>, Vec<_>) = admitted.partition(Result::is_ok);
        let admitted = if admitted.is_empty() { refused } else { admitted };
        admitted.into_iter().collect::<Result<_, _>>().map(Reach::Instances)
    }

    /// Returns the instance that a team's call is about: the one that it selects, or else the only one in `own`.
    pub fn own_instance(
        &self,
        call: &CallContext,
        own: &BTreeSet<InstanceId>,
    ) -> Result<InstanceId, ApiError> {
        let found = self.selected_or_only(call, own).filter(|id| own.contains(id));
        found.ok_or_else(|| AccessTarget::Here.missing(call))
    }

    /// Returns `INSTANCE/NAME` for a name that has no instance.
    fn in_team(
        &self,
        call: &CallContext,
        held: &HeldRoles,
        action: Action,
        name: &str,
    ) -> Option<String> {
        let instance = self.selected_or_only(call, &whole_instances(held, action));
        let instance = self.view.instance(instance.filter(|_| !name.contains('/'))?)?;
        Some(format!("{}/{name}", instance.name))
    }

    fn selected_or_only(
        &self,
        call: &CallContext,
        own: &BTreeSet<InstanceId>,
    ) -> Option<InstanceId> {
        match &call.instance {
            Some(selected) => self.instance(Some(selected)),
            None => own.first().copied().filter(|_| own.len() == 1),
        }
    }
}

/// Where a caller may read principals, role bindings or audit records.
pub enum Reach {
    /// Everywhere.
    Cluster,
    /// Only in these instances.
    Instances(BTreeSet<InstanceId>),
}

impl Reach {
    /// Whether this includes something of `instance`. `None` stands for the cluster itself.
    pub fn includes(&self, instance: Option<InstanceId>) -> bool {
        match self {
            Self::Cluster => true,
            Self::Instances(own) => instance.is_some_and(|id| own.contains(&id)),
        }
    }

    /// Returns the principals within reach, ascending by ID.
    pub fn principals<'a>(
        &self,
        state: &State<'_>,
        view: &'a StateView,
    ) -> Box<dyn Iterator<Item = Cow<'a, PrincipalRecord>> + 'a> {
        let Self::Instances(own) = self else {
            return Box::new(view.principals().map(Cow::Borrowed));
        };
        let instances = own.iter().filter_map(|id| view.instance(*id));
        let mut services: Vec<_> = instances.flat_map(|it| state.services(it)).collect();
        services.sort_by_key(|it| it.id);
        Box::new(services.into_iter().map(Cow::Owned))
    }
}

fn whole_instances(held: &HeldRoles, action: Action) -> BTreeSet<InstanceId> {
    let instance = |scope| if let Scope::Instance(id) = scope { Some(id) } else { None };
    held.scopes(action).filter_map(instance).collect()
}
