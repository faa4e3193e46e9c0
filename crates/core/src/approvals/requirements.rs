//! Determines which approval policies a command must satisfy.

pub use super::in_force::{ApprovalPolicySource, PolicyInForce};
use super::own_role;
use super::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use super::privilege_impact::{ImpliedAction, PartImpact, PrivilegeImpact};
use crate::access::grant::{Scope, Subject};
use crate::access::model::BindingRecord;
use crate::access::roles::{Action, Role};
use crate::feature_levels;
use crate::instances::model::InstanceRecord;
use crate::keys::model::KeyRecord;
use crate::machine::context::ApplyContext;
use crate::mutants::Mutant;
use crate::state::State;

/// How many principals must agree to an action in a scope, the requester included; 0 if no approval is required. The
/// [`PrivilegeImpact`] of a command can require more.
pub fn approvers(state: &State<'_>, action: Action, scope: Scope) -> u8 {
    let stake = &PrivilegeImpact::Nothing;
    let takes_two = ApprovalPreset::DualControl.covers(action);
    let needs = needs(state, ApprovalCheckInput { action, scope, stake, implied: &[], takes_two });
    needs.iter().map(|need| need.policy.quorum.get()).max().unwrap_or_default()
}

/// The policies that a command must satisfy.
pub(super) fn needs(state: &State<'_>, command: ApprovalCheckInput<'_>) -> Vec<PolicyInForce> {
    if Mutant::NobodyIsAsked.active() {
        return Vec::new();
    }
    let ApprovalCheckInput { action, scope, stake, implied, takes_two } = command;
    if let PrivilegeImpact::Manifest(impact) = stake {
        return impact.needs.keys().cloned().collect();
    }
    let mut needs = in_force(state, scope, key_of(state, scope).as_ref());
    needs.retain(|need| need.policy.covers(action) || evades(stake, need));
    if action == Action::ManagePrincipals {
        // A team's policy guards the credentials of its services below, and never delays their revocation.
        needs.retain(|need| need.source == ApprovalPolicySource::Cluster);
    }
    if stake.gives_access() {
        needs.extend(exclusive_policy(state, scope));
    }
    for ImpliedAction { key, action } in implied {
        let of_key = in_force(state, Scope::Key(*key), state.key(*key).as_ref());
        needs.extend(of_key.into_iter().filter(|need| need.policy.covers(*action)));
    }
    let counting = |role: Role, scope: Scope| {
        in_force_within(state, scope).into_iter().filter(move |need| need.policy.counts(role))
    };
    match stake {
        PrivilegeImpact::Nothing
        | PrivilegeImpact::Material
        | PrivilegeImpact::Alias
        | PrivilegeImpact::Like(_)
        | PrivilegeImpact::Manifest(_)
        | PrivilegeImpact::RolesOnNewKey(_)
        | PrivilegeImpact::Promise => {}
        PrivilegeImpact::ListedKeys(policies) => {
            // The instance's policy guards only the keys that have copied it.
            needs.retain(|need| need.source == ApprovalPolicySource::Cluster);
            needs.extend(policies.iter().map(|policy| PolicyInForce::of(scope, policy.clone())));
        }
        PrivilegeImpact::Parts(parts) => {
            for &PartImpact { action, scope, ref stake } in parts {
                let part = ApprovalCheckInput { action, scope, stake, ..command };
                needs.extend(self::needs(state, part));
            }
        }
        PrivilegeImpact::Role(role, scope) => needs.extend(counting(*role, *scope)),
        PrivilegeImpact::OwnRole(role, scope) => {
            needs.extend(in_force_within(state, *scope));
            needs.extend(own_role::built_in_rule(&needs, *role, *scope));
        }
        PrivilegeImpact::MovedRoles { roles, to, .. } => {
            needs.extend(roles.iter().flat_map(|role| counting(*role, Scope::Key(*to))));
        }
        PrivilegeImpact::As(subject) => {
            let mut bindings = bindings_with_groups(state, subject);
            if needs_acceptance(state) && scope == Scope::Cluster {
                // Tenants control the other bindings, and must not be able to delay a cluster-wide command.
                bindings.retain(|binding| binding.grant.scope == Scope::Cluster);
            }
            needs.extend(bindings.iter().flat_map(|it| counting(it.grant.role, it.grant.scope)));
            if let Subject::Group(group) = subject {
                needs.extend(of_cluster(state, scope).filter(|it| it.policy.requires_group(group)));
            }
        }
        PrivilegeImpact::Policy(scope)
        | PrivilegeImpact::Keys(scope)
        | PrivilegeImpact::AllKeys(scope) => {
            needs.extend(in_force_within(state, *scope));
        }
    }
    if matches!(stake, PrivilegeImpact::Promise | PrivilegeImpact::AllKeys(_)) {
        let policy = ApprovalPolicy::dual(CoveredActions::Actions([action].into()));
        needs.push(PolicyInForce { policy, place: scope, source: ApprovalPolicySource::BuiltIn });
    }

    // The preset has judged the command itself, so actions and impacts only add places in which approvers need their role.
    if takes_two {
        needs.extend(of_cluster(state, scope).filter(|need| need.policy.is_dual_control()));
    } else {
        needs.retain(|need| !need.policy.is_dual_control());
    }

    needs.sort();
    needs.dedup();
    needs
}

/// Whether a command on a key would bypass a policy that does not cover the command's own action.
fn evades(stake: &PrivilegeImpact, need: &PolicyInForce) -> bool {
    match stake {
        PrivilegeImpact::Like(action) => need.policy.covers(*action),
        PrivilegeImpact::RolesOnNewKey(role) => {
            need.policy.covers(Action::BindRole) || role.is_some_and(|it| need.policy.counts(it))
        }
        PrivilegeImpact::Material => need.policy.needs_secret_material(),
        // The cluster's policy also covers the key that gets the alias next, but that key's material may be known.
        PrivilegeImpact::Alias | PrivilegeImpact::MovedRoles { .. } => {
            need.source == ApprovalPolicySource::Tenant || need.policy.needs_secret_material()
        }
        _ => false,
    }
}

pub(super) fn key_of(state: &State<'_>, scope: Scope) -> Option<KeyRecord> {
    if let Scope::Key(id) = scope { state.key(id) } else { None }
}

/// The policies that apply to the object that a scope names.
pub(super) fn in_force(
    state: &State<'_>,
    scope: Scope,
    key: Option<&KeyRecord>,
) -> Vec<PolicyInForce> {
    let own = match scope {
        Scope::Cluster => None,
        Scope::Instance(id) | Scope::Ring(id, _) => state.instance(id).and_then(|it| it.approvals),
        Scope::Key(_) => key.and_then(|key| key.approvals.clone()),
    };
    of_cluster(state, scope)
        .into_iter()
        .chain(own.map(|policy| PolicyInForce::of(scope, policy)))
        .collect()
}

/// The policies that a command on a whole scope must satisfy. For an instance, this includes its keys' policies.
pub fn in_force_within(state: &State<'_>, scope: Scope) -> Vec<PolicyInForce> {
    let instances = match scope {
        Scope::Cluster if needs_acceptance(state) => Vec::new(),
        Scope::Cluster => state.instances(),
        Scope::Instance(id) | Scope::Ring(id, _) => state.instance(id).into_iter().collect(),
        Scope::Key(_) => return in_force(state, scope, key_of(state, scope).as_ref()),
    };
    let of_instance = |instance: InstanceRecord| {
        let place = Scope::Instance(instance.id);
        let unindexed = instance.key_approvals.unwrap_or_default();
        let of_keys = state.key_policy_classes(instance.id).into_iter().map(|entry| entry.policy);
        let policies = instance.approvals.into_iter().chain(unindexed).chain(of_keys);
        policies.map(move |policy| PolicyInForce::of(place, policy))
    };
    of_cluster(state, scope)
        .into_iter()
        .chain(instances.into_iter().flat_map(of_instance))
        .collect()
}

/// The policy of the instance that contains `scope`, if it is [exclusive](crate::access::exclusive).
fn exclusive_policy(state: &State<'_>, scope: Scope) -> Option<PolicyInForce> {
    let instance = state.instance(state.instance_containing(scope)?)?;
    let policy = instance.exclusive_since.and(instance.approvals)?;
    Some(PolicyInForce::of(Scope::Instance(instance.id), policy))
}

fn of_cluster(state: &State<'_>, place: Scope) -> Option<PolicyInForce> {
    state.approval_policy().map(|policy| PolicyInForce {
        policy,
        place,
        source: ApprovalPolicySource::Cluster,
    })
}

/// The role bindings of a subject, including those of its groups that are stored in the cluster.
pub(super) fn bindings_with_groups(state: &State<'_>, subject: &Subject) -> Vec<BindingRecord> {
    let groups = match subject {
        Subject::Principal(id) => state.principal(*id).map(|found| found.groups),
        Subject::Group(_) => None,
    };
    let groups = groups.unwrap_or_default().into_iter().map(Subject::Group);
    [subject.clone()].into_iter().chain(groups).flat_map(|it| state.bindings_of(&it)).collect()
}

/// The properties of a command that determine which approvals it needs.
#[derive(Clone, Copy)]
pub(crate) struct ApprovalCheckInput<'a> {
    pub(crate) action: Action,
    pub(crate) scope: Scope,
    pub(crate) stake: &'a PrivilegeImpact,
    pub(crate) implied: &'a [ImpliedAction],
    /// The verdict of [`super::dual_control::takes_two`].
    pub(crate) takes_two: bool,
}

/// Returns the policies that the command must satisfy before it executes; empty if it needs no approval.
pub(crate) fn needed(step: &ApplyContext, guarded: ApprovalCheckInput<'_>) -> Vec<PolicyInForce> {
    // Data format 1 has no approvals.
    let is_known = step.machine.feature_level() >= crate::feature_levels::FORMAT_2;
    let is_free = |key: &KeyRecord| {
        key.approvals.is_none() && guarded.implied.iter().all(|it| it.key == key.id)
    };
    let has_no_policy = || match guarded.scope {
        Scope::Ring(id, _) if guarded.implied.is_empty() => {
            step.read().instance(id).is_some_and(|instance| instance.approvals.is_none())
        }
        _ => step.key.as_ref().is_some_and(is_free),
    };

    // Fast path for nearly all commands on existing and new keys.
    let is_plain = step.machine.approvals.is_none()
        && *guarded.stake == PrivilegeImpact::Nothing
        && has_no_policy();
    if is_known && !is_plain { needs(&step.read(), guarded) } else { Vec::new() }
}

/// Whether the cluster's feature level requires approvers to be accepted.
pub(crate) fn needs_acceptance(state: &State<'_>) -> bool {
    state.machine().feature_level() >= feature_levels::ACCEPTED_APPROVERS
}
