//! Fits advice to the caller: the least role binding that would permit a call, and whom to ask for a step.
//!
//! A denial must not reveal whether its target exists. The scope therefore repeats the caller's own words, unless the
//! caller may read the key.

use super::call_context::{CallContext, RefusalAuditTarget};
use super::read_point::{AccessTarget, ViewAndTime};
use super::selector::{self, InstanceSelector, KeySelector, RingSelector, ScopeSelector};
use super::visibility::Visibility;
use crate::access::render::key_scope_name;
use crate::error::{ApiError, advice};
use crate::keys::argument::key_argument;
use conclave_core::access::model::{BindingRecord, PrincipalRecord};
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{AccessLookup, HeldRoles, Resource};
use conclave_core::instances::DEFAULT;
use conclave_core::machine::command::{Grant, Scope, Subject};
use conclave_core::machine::outcome::{Refusal, join_with_or};
use conclave_core::state::State;
use conclave_formats::advice::{Advice, Remedy};
use conclave_formats::consequence::Consequence;
use std::collections::BTreeSet;

/// The metadata entry with the scope in which the action was denied.
const SCOPE: &str = "scope";
const CLUSTER: &str = "cluster";
/// The most instances that advice names.
const NAMED_INSTANCES: usize = 3;

impl ViewAndTime {
    /// Converts the refusal of a permission check on the target `on`, and records the scope that a role would need.
    pub(super) fn denial(
        &self,
        call: &CallContext,
        on: AccessTarget<'_>,
        refusal: Refusal,
    ) -> ApiError {
        match refusal.missing_action().and_then(|_| self.named_scope(call, on)) {
            Some(scope) => ApiError::from(refusal).with(SCOPE, scope),
            None => refusal.into(),
        }
    }

    /// Like `denial`, for the refusal of a command, which may need further actions.
    pub(super) fn denial_of_command(
        &self,
        call: &CallContext,
        on: AccessTarget<'_>,
        refusal: Refusal,
    ) -> ApiError {
        match (refusal.missing_action(), on) {
            // These may be missing in another key ring, or in a part of the cluster.
            (Some(Action::CreateKey | Action::BindRole), _) | (_, AccessTarget::Cluster) => {
                refusal.into()
            }
            _ => self.denial(call, on, refusal),
        }
    }

    /// Adds the caller's name to a denial and, if the scope is known, the command that grants the missing action.
    pub(super) fn with_least_grant(
        &self,
        call: &CallContext,
        state: &State<'_>,
        error: ApiError,
    ) -> ApiError {
        let Some(caller) = call.principal().and_then(|id| state.principal(id)) else {
            return error;
        };

        let error = error.with("principal", caller.name.clone());
        match self.least_grant(call, state, &caller, &error) {
            Some(next) => error.with_next(next),
            None => error,
        }
    }

    fn least_grant(
        &self,
        call: &CallContext,
        state: &State<'_>,
        caller: &PrincipalRecord,
        error: &ApiError,
    ) -> Option<Advice> {
        let action: Action = error.metadata().get("action")?.parse().ok()?;
        let role = action.suggested_role()?;
        if !error.lacks_binding() {
            return None;
        }

        if action.is_for_every_binding() {
            let ask = advice::ask_for(role, "in any scope");
            return Some(
                format!("{ask} for the role that your work needs; any role permits this").into(),
            );
        }

        let held = HeldRoles::by(&*self.view, caller.id, &caller.groups, self.now.rights_ms());
        if role == Role::Administrator
            && held.scopes(Action::ManagePrincipals).next().is_some()
            && held.on(Resource::Cluster).next().is_none()
        {
            return Some("ask an Administrator of the whole cluster; that of an instance manages only its services and roles".into());
        }
        if role.is_administrative() {
            return Some(advice::ask_holder(role));
        }

        let named = error.metadata().get(SCOPE)?.as_str();
        // Some calls need a role on the cluster although they ask about one instance or key.
        let needed = if named == CLUSTER { "on the whole cluster" } else { "in this scope" };

        let place = self.place(call, state, AccessTarget::Scope(&selector::scope(named).ok()?));
        let place = place.unwrap_or(Resource::UnknownKey);
        let now_ms = self.now.rights_ms();
        let scope = self.readable_key(state, &held, place).unwrap_or_else(|| named.to_owned());

        // A binding with a condition would keep it, and another one would lift it.
        let has_condition = held
            .on(place)
            .any(|rights| rights.restriction.is_some_and(|limits| limits.context.is_some()));
        if has_condition {
            let ask = advice::ask_for(role, needed);
            let next = format!(
                "{ask} to grant you the action {action} on {scope}, and to keep the context condition of your present binding"
            );
            return Some(next.into());
        }

        let replaced = own_binding(state, caller, role, place);
        let has_expired = replaced.as_ref().is_some_and(|binding| !binding.is_current(now_ms));
        let bind = Remedy::BindRole
            .with("role", role)
            .with("principal", &caller.name)
            .with("scope", scope)
            .with("only", only_actions(role, action, replaced.as_ref()))
            .with("expires", if has_expired { "WHEN" } else { "" })
            .with("accept", replaced.map_or("", |_| Consequence::WiderAccess.name()));
        Some(
            Advice::from(format!("use credentials with such a role {needed}, or "))
                .and(bind.asking(advice::granters(role))),
        )
    }

    /// Fills in the arguments of the suggested steps, and says whom to ask for those that the caller may not take.
    pub(super) fn with_usable_steps(
        &self,
        call: &CallContext,
        state: &State<'_>,
        error: ApiError,
    ) -> ApiError {
        let place = match call.object() {
            Some(RefusalAuditTarget::Key(id)) => {
                state.key(id).map(|key| Resource::Key(key.instance, key.ring, id))
            }
            Some(RefusalAuditTarget::Instance(id)) => Some(Resource::Instance(id)),
            None => Some(Resource::Cluster),
        };
        let caller = call.principal().and_then(|id| state.principal(id));
        let held = caller.map(|caller| {
            HeldRoles::by(&*self.view, caller.id, &caller.groups, self.now.rights_ms())
        });

        let instance = match place {
            Some(Resource::Key(id, ..) | Resource::Instance(id)) => state.instance(id),
            _ => None,
        };
        let instance = instance
            .map(|instance| instance.name)
            .filter(|_| error.next().suggests(Remedy::ReopenInstance));

        let missing_role = |remedy| {
            let action = advice::needed_action(remedy)?;
            held.as_ref()?.permit(action, place?).err()?;
            action.permitted_by().find(|role| !role.is_narrow())
        };
        let fact = |name: &str| error.metadata().get(if name == "key" { "key_id" } else { name });
        let next = error.next().map_steps(|step| {
            let step = step.completed(|name| fact(name).filter(|_| name != "name").cloned());
            let step = step.completed(|name| instance.clone().filter(|_| name == "instance"));
            match missing_role(step.remedy) {
                Some(role) => step.asking(advice::holder_of(role)),
                None => step,
            }
        });
        error.with_next(next)
    }

    /// Names the caller's own instances, if the one that the call has selected is not among them.
    pub(super) fn with_own_instances(
        &self,
        call: &CallContext,
        state: &State<'_>,
        error: ApiError,
    ) -> ApiError {
        let Some(caller) = call.principal().and_then(|id| state.principal(id)) else {
            return error;
        };
        let held = HeldRoles::by(&*self.view, caller.id, &caller.groups, self.now.rights_ms());
        let visible = Visibility::of_any_role(&held, state);

        let instances = self.view.instances().filter(|own| visible.has_instance(own.id));
        let names: Vec<_> =
            instances.map(|own| own.name.clone()).take(NAMED_INSTANCES + 1).collect();
        if names.is_empty() || names.len() > NAMED_INSTANCES {
            return error;
        }
        let own = join_with_or(names.into_iter());
        error.with_next(
            Advice::from(format!("select {own}, where you have roles, with "))
                .and(Remedy::Instance),
        )
    }

    /// Returns the scope of a key with its instance and its alias, if the caller may read those.
    fn readable_key(&self, state: &State<'_>, held: &HeldRoles, place: Resource) -> Option<String> {
        let Resource::Key(instance, _, id) = place else { return None };
        held.permit(Action::GetKey, place).ok()?;

        let by_id = || format!("key:{}", key_argument(state, instance, id));
        Some(key_scope_name(state, &self.view, Scope::Key(id)).unwrap_or_else(by_id))
    }

    /// Writes a target as a scope that means the same in another person's shell, which may select another instance.
    fn named_scope(&self, call: &CallContext, on: AccessTarget<'_>) -> Option<String> {
        let instance = match &call.instance {
            None => InstanceSelector::Name(DEFAULT.to_owned()),
            Some(own @ InstanceSelector::OfAccessKey(_)) => {
                InstanceSelector::Id(self.instance(Some(own))?)
            }
            Some(selected) => selected.clone(),
        };

        Some(match on {
            AccessTarget::Cluster | AccessTarget::Scope(ScopeSelector::Cluster) => {
                CLUSTER.to_owned()
            }
            AccessTarget::Here => format!("instance:{instance}"),
            AccessTarget::Instance(named) | AccessTarget::Scope(ScopeSelector::Instance(named)) => {
                format!("instance:{named}")
            }
            AccessTarget::Ring(ring) | AccessTarget::Scope(ScopeSelector::Ring(ring)) => {
                let (named, ring) = ring.split();
                self.ring_scope(call, named.unwrap_or(&instance), ring)
            }
            AccessTarget::Key(key) | AccessTarget::Scope(ScopeSelector::Key(key)) => match key {
                KeySelector::Alias(alias) => format!("key:{instance}/{alias}"),
                KeySelector::Object(_) => format!("key:{}", key.literal_id()?),
                KeySelector::Id(id) if call.instance.is_some() => format!("key:{instance}/{id}"),
                _ => format!("key:{key}"),
            },
        })
    }

    fn ring_scope(
        &self,
        call: &CallContext,
        instance: &InstanceSelector,
        ring: &RingSelector,
    ) -> String {
        if *ring != RingSelector::Home {
            return format!("ring:{instance}/{ring}");
        }

        let caller = call.principal().and_then(|id| self.view.principal(id));
        match caller.and_then(|caller| caller.home_ring(self.instance(Some(instance))?)) {
            Some(home) => format!("ring:{instance}/{home}"),
            None => format!("ring:{instance}/{DEFAULT}"),
        }
    }
}

/// Returns the caller's binding of `role` on exactly `place`.
fn own_binding(
    state: &State<'_>,
    caller: &PrincipalRecord,
    role: Role,
    place: Resource,
) -> Option<BindingRecord> {
    let scope = place.scopes().last().filter(|_| place != Resource::UnknownKey)?;
    state.binding(&Grant { role, subject: Subject::Principal(caller.id), scope, source: None })
}

/// Returns the value of `--only`, which is empty if the whole role is to be bound.
fn only_actions(role: Role, action: Action, replaced: Option<&BindingRecord>) -> String {
    // A narrowed binding cannot give others more than it permits itself.
    let gives_access =
        matches!(action, Action::BindRole | Action::ManagePrincipals | Action::SetApprovalPolicy);
    let is_job_of_role =
        role.is_narrow() || matches!(action, Action::PurgeKey | Action::ManageMembers);
    if gives_access || (is_job_of_role && replaced.is_none()) {
        return String::new();
    }

    let kept = replaced.and_then(|binding| binding.restriction.as_ref()?.actions.clone());
    let mut actions: BTreeSet<Action> = kept.unwrap_or_default();
    actions.insert(action);
    actions.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
