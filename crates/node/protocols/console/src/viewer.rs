//! The one place that decides what the console offers to the signed-in principal.
//!
//! The node reports the principal's own role bindings, and the node's authorization code evaluates them here. A page asks
//! before it makes a call or shows a link, because the audit log records every refused call.

use crate::error::{ConsoleError, PageError};
use crate::request::ConsoleRequest;
use conclave_core::access::Resource;
use conclave_core::access::caller_roles::{CallerRoles, CallerRolesSlot, InstanceOfCaller};
use conclave_core::access::restriction::{ContextCondition, Restriction, Rights};
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::signing::SigningKey;
use conclave_core::ids::{InstanceId, KeyId, RingId};
use conclave_core::instances::DEFAULT;
use conclave_core::machine::command::Scope;
use conclave_proto::{rpc, v1};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Stands for the ID of an object on which the principal has no binding. No object has it.
const UNBOUND: Uuid = Uuid::max();

/// The signed-in principal and its roles.
#[derive(Clone, Debug)]
pub(crate) struct Viewer {
    pub(crate) name: String,
    roles: CallerRoles,
    /// The node's answer for the scope `cluster`.
    cluster: v1::ListPermissionsAnswer,
}

/// An object, by the names that the API shows. An empty name is unknown, and then no role on that object counts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place<'a> {
    Cluster,
    Instance(&'a str),
    Ring { instance: &'a str, ring: &'a str },
    Key { instance: &'a str, ring: &'a str, id: &'a str },
}

/// An entry of the menu.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Section {
    pub(crate) label: &'static str,
    /// The path below the console's root.
    pub(crate) path: &'static str,
}

/// The actions that the user may perform or request on one object, each with the number of approvers it requires.
#[derive(Clone, Debug, Default)]
pub(crate) struct UserPermissions(BTreeMap<String, u32>);

impl Viewer {
    pub(crate) async fn of(visit: &ConsoleRequest) -> Result<Viewer, ConsoleError> {
        let slot = CallerRolesSlot::default();
        let request = v1::ListPermissionsRequest { scope: "cluster".to_owned() };
        let caller = visit.caller.with_options(|options| options.roles_slot = Some(slot.clone()));
        let cluster = caller.call::<rpc::ListPermissions>(request).await?;
        let roles = slot.0.get().cloned().ok_or_else(PageError::nothing_here)?;
        Ok(Viewer { name: cluster.principal.clone(), roles, cluster })
    }

    /// Returns the entries of the menu whose pages the principal can open.
    pub(crate) fn sections(&self) -> Vec<Section> {
        let on_cluster = |action| self.may(action, Place::Cluster);
        let for_team = |action| on_cluster(action) || !self.whole_instances(action).is_empty();
        let all = [
            ("Overview", "", true),
            ("Keys", "/keys", !self.instances_with(Action::ListKeys).is_empty()),
            ("Approvals", "/approvals", true),
            ("Policies", "/policies", on_cluster(Action::Status)),
            ("Instances", "/instances", self.may_anywhere(Action::GetInstance)),
            ("Access", "/access", for_team(Action::ListAccess)),
            ("Audit", "/audit", for_team(Action::ReadAudit)),
            ("Erasures", "/erasures", self.may_anywhere(Action::ReadErasure)),
            ("Cluster", "/cluster", on_cluster(Action::Status)),
        ];
        let shown = all.into_iter().filter(|(.., is_shown)| *is_shown);
        shown.map(|(label, path, _)| Section { label, path }).collect()
    }

    /// Whether a binding permits `action` on all of `place`, at least with some encryption context.
    pub(crate) fn may(&self, action: Action, place: Place<'_>) -> bool {
        let permitted = self.roles.held.permit_in_context(action, self.resource(place), &|_| true);
        permitted.is_ok() && self.reaches(action, place.instance())
    }

    /// Like [`Self::may`], for a change that can widen rights, which needs a binding that is not narrowed.
    pub(crate) fn may_widen(&self, action: Action, place: Place<'_>) -> bool {
        self.may(action, place)
            && self.roles.held.permit_unrestricted(action, self.resource(place)).is_ok()
    }

    /// Whether a binding permits `action` on the instance, or on one of its key rings or keys.
    pub(crate) fn may_within(&self, action: Action, instance: &str) -> bool {
        let Some(known) = self.roles.instances.get(instance) else { return false };
        let is_inside = |scope: Scope| match scope {
            Scope::Cluster => true,
            Scope::Instance(id) | Scope::Ring(id, _) => id == known.id,
            Scope::Key(id) => known.keys.contains_key(&id),
        };
        self.roles.held.scopes(action).any(is_inside) && self.reaches(action, instance)
    }

    /// Whether a binding permits `action` in any scope.
    pub(crate) fn may_anywhere(&self, action: Action) -> bool {
        self.roles.held.scopes(action).next().is_some()
    }

    /// Whether the network rules of the instance let the principal perform `action` from its present address.
    pub(crate) fn reaches(&self, action: Action, instance: &str) -> bool {
        let is_refused = self.roles.instances.get(instance).is_some_and(|it| it.refuses_address);
        !is_refused || self.roles.held.administers(action, Resource::Cluster)
    }

    /// The names of the instances to which any binding applies, in order.
    pub(crate) fn instances(&self) -> impl Iterator<Item = &str> {
        self.roles.instances.keys().map(String::as_str)
    }

    /// Returns the instances in which a binding permits `action` on some part, in order.
    pub(crate) fn instances_with(&self, action: Action) -> Vec<&str> {
        self.instances().filter(|name| self.may_within(action, name)).collect()
    }

    /// Returns the instances on all of which a binding permits `action`, in order.
    pub(crate) fn whole_instances(&self, action: Action) -> Vec<&str> {
        self.instances().filter(|name| self.may(action, Place::Instance(name))).collect()
    }

    /// Whether a binding permits `action` on the principal with this name, which may be the service of a team.
    pub(crate) fn may_on_principal(&self, action: Action, name: &str) -> bool {
        self.may(action, Place::Cluster)
            || name.split_once('/').is_some_and(|(team, _)| self.may(action, Place::Instance(team)))
    }

    /// Returns the key ring that gets the principal's new keys in an instance.
    pub(crate) fn home_ring(&self, instance: &str) -> &str {
        self.roles.instances.get(instance).and_then(|it| it.home_ring.as_deref()).unwrap_or(DEFAULT)
    }

    pub(crate) fn passkeys(&self) -> &[SigningKey] {
        &self.roles.passkeys
    }

    /// Returns the key rings of an instance on which, or on a key of which, the principal has a binding.
    pub(crate) fn bound_rings(&self, instance: &str) -> Vec<&str> {
        let known = self.roles.instances.get(instance);
        known.into_iter().flat_map(|it| it.rings.keys()).map(String::as_str).collect()
    }

    /// Whether the key list of an instance has exactly the keys that the instance's counts include.
    pub(crate) fn counts_and_lists(&self, instance: &str) -> bool {
        let place = Place::Instance(instance);
        self.may(Action::GetInstance, place) && self.may(Action::ListKeys, place)
    }

    /// Whether the principal can create a key in some key ring of the instance.
    pub(crate) fn creates_keys_in(&self, instance: &str) -> bool {
        let in_ring = |ring| self.may(Action::CreateKey, Place::Ring { instance, ring });
        self.may(Action::CreateKey, Place::Instance(instance))
            || self.bound_rings(instance).into_iter().any(in_ring)
    }

    /// Whether the page of this key has something to show.
    pub(crate) fn opens_key(&self, key: Place<'_>) -> bool {
        self.may(Action::GetKey, key) || self.may(Action::GetHistory, key)
    }

    /// Returns the scopes of the principal's bindings that permit `action`, as the API prints them.
    pub(crate) fn scopes_with(&self, action: Action) -> Vec<String> {
        let mut scopes = Vec::new();
        for instance in self.instances_with(action) {
            if self.may(action, Place::Instance(instance)) {
                scopes.push(format!("instance:{instance}"));
                continue;
            }
            let rings = self.bound_rings(instance).into_iter();
            let rings = rings.filter(|ring| self.may(action, Place::Ring { instance, ring }));
            scopes.extend(rings.map(|ring| format!("ring:{instance}/{ring}")));
        }
        for scope in self.roles.held.scopes(action) {
            if let Scope::Key(id) = scope {
                scopes.push(format!("key:{id}"));
            }
        }
        scopes.extend(self.may(action, Place::Cluster).then(|| "cluster".to_owned()));
        scopes
    }

    /// Returns the roles that the principal can grant in at least one scope.
    pub(crate) fn grantable_roles(&self) -> Vec<Role> {
        let grants = |role: &Role| {
            let mut held = self.roles.held.all();
            held.any(|(it, _)| it.permits(Action::BindRole) && it.role.may_grant(*role))
        };
        Role::ALL.into_iter().filter(grants).collect()
    }

    /// Whether the principal can remove a binding whose scope is `place`. Nobody can remove their own.
    pub(crate) fn may_remove(&self, binding: &v1::Binding, place: Place<'_>) -> bool {
        let is_own = match binding.subject.split_once(':') {
            Some(("group", group)) => {
                let issuer = group.split_once(':').map(|(issuer, _)| issuer);
                self.roles.groups.contains(group)
                    || issuer.is_some_and(|it| self.roles.issuers.contains(it))
            }
            Some((_, name)) => name == self.name,
            None => false,
        };
        let Ok(role) = binding.role.parse() else { return false };
        let restriction = binding.restriction.as_ref().map(restriction);
        let rights = Rights { role, restriction: restriction.as_ref() };
        !is_own
            && self.may(Action::BindRole, place)
            && self.roles.held.permit_grant(rights, self.resource(place)).is_ok()
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.roles.is_suspended
    }

    /// Whether the principal can suspend or disable the holder of `bindings`: as an Administrator, or as an approver
    /// under dual control.
    pub(crate) fn may_stop(&self, bindings: &[v1::Binding]) -> bool {
        let approves = |binding: &v1::Binding| {
            let roles = binding.role.parse::<Role>().ok().zip(self.roles.approver_role);
            roles.is_some_and(|(bound, needed)| {
                bound.approves_as(needed)
                    || (bound == Role::Administrator && binding.scope == "cluster")
            }) && binding.restriction.is_none()
                && matches!(Place::of_scope(&binding.scope), Place::Cluster | Place::Instance(_))
        };
        self.may(Action::ManagePrincipals, Place::Cluster) || bindings.iter().any(approves)
    }

    /// Whether the principal can end a suspension, or request that.
    pub(crate) fn may_resume(&self) -> bool {
        self.may_widen(Action::ManagePrincipals, Place::Cluster)
            || self.roles.approver_role.is_some()
    }

    /// Returns the permissions on the cluster as a whole.
    pub(crate) fn on_cluster(&self) -> UserPermissions {
        self.permissions(&self.cluster, Place::Cluster)
    }

    /// Returns the permissions on `place`, for which the node has given `answer`.
    pub(crate) fn permissions(
        &self,
        answer: &v1::ListPermissionsAnswer,
        place: Place<'_>,
    ) -> UserPermissions {
        // The answer lists the deletion for a Writer, who can request it only if a policy asks others to approve it.
        let is_possible = |it: &&v1::Permission| {
            it.approvers > 1
                || it.action.parse().ok() != Some(Action::DeleteKey)
                || self.may(Action::DeleteKey, place)
        };
        let possible = answer.permissions.iter().filter(is_possible);
        UserPermissions(possible.map(|it| (it.action.clone(), it.approvers)).collect())
    }

    fn resource(&self, place: Place<'_>) -> Resource {
        let known: Option<&InstanceOfCaller> = self.roles.instances.get(place.instance());
        let instance = known.map_or(InstanceId(UNBOUND), |it| it.id);
        let ring_id = |name: &str| {
            known.and_then(|it| it.rings.get(name)).copied().unwrap_or(RingId(UNBOUND))
        };
        match place {
            Place::Cluster => Resource::Cluster,
            Place::Instance(_) => Resource::Instance(instance),
            Place::Ring { ring, .. } => Resource::Ring(instance, ring_id(ring)),
            Place::Key { ring, id, .. } => {
                Resource::Key(instance, ring_id(ring), KeyId(id.parse().unwrap_or(UNBOUND)))
            }
        }
    }
}

impl<'a> Place<'a> {
    pub(crate) fn of_key(key: &'a v1::Key) -> Place<'a> {
        Place::Key { instance: &key.instance, ring: &key.ring, id: &key.id }
    }

    /// Reads a scope as the API prints it.
    pub(crate) fn of_scope(scope: &'a str) -> Place<'a> {
        match scope.split_once(':') {
            Some(("instance", name)) => Place::Instance(name),
            Some(("ring", path)) => {
                let (instance, ring) = path.split_once('/').unwrap_or(("", path));
                Place::Ring { instance, ring }
            }
            Some((_, id)) => Place::Key { instance: "", ring: "", id },
            None => Place::Cluster,
        }
    }

    fn instance(self) -> &'a str {
        match self {
            Place::Cluster => "",
            Place::Instance(instance)
            | Place::Ring { instance, .. }
            | Place::Key { instance, .. } => instance,
        }
    }
}

impl UserPermissions {
    pub(crate) fn has(&self, action: &str) -> bool {
        self.0.contains_key(action)
    }

    pub(crate) fn approvers(&self, action: &str) -> u32 {
        self.0.get(action).copied().unwrap_or_default()
    }
}

/// Converts a restriction from its API form.
fn restriction(shown: &v1::Restriction) -> Restriction {
    let actions = shown.actions.iter().filter_map(|name| name.parse().ok());
    let mut condition = ContextCondition { exact: shown.exact_context, ..Default::default() };
    for v1::ContextPair { name, value } in &shown.context {
        condition.pairs.entry(name.clone()).or_default().insert(value.clone());
    }
    Restriction {
        actions: (!shown.actions.is_empty()).then(|| actions.collect()),
        context: Some(condition).filter(|it| *it != ContextCondition::default()),
    }
}
