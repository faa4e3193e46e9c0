//! What lies outside an instance, for the tests that its team reaches none of it.

use conclave_core::access::roles::Action;
use conclave_core::access::{HeldRoles, Resource};
use conclave_core::approvals::ApprovalRecord;
use conclave_core::ids::{InstanceId, PrincipalId};
use conclave_core::machine::command::Scope;
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_core::state::State;
use std::collections::BTreeSet;

const ALL: usize = usize::MAX;

/// Describes every record outside `team`, and each right that a service of the team has there.
///
/// It leaves out what the team's `people` may change: their own credentials and subscriptions.
pub fn outside(state: &State<'_>, team: InstanceId, people: &[PrincipalId]) -> BTreeSet<String> {
    let is_inside = |scope: Scope| state.instance_containing(scope) == Some(team);
    let is_member = |id: PrincipalId| {
        people.contains(&id) || state.principal(id).is_some_and(|it| it.instance == Some(team))
    };
    let mut facts = BTreeSet::new();
    let mut note = |fact: &dyn std::fmt::Debug| facts.insert(format!("{fact:?}"));

    // A team decides on a request that its own policy guards, and can stop the custodians from overriding it.
    let concerns_team = |request: &ApprovalRecord| {
        is_inside(request.scope) || request.needs(state).iter().any(|need| is_inside(need.place))
    };
    let mut seal = state.seal().unwrap();
    for recovery in seal.recoveries.take().into_iter().flatten() {
        let request =
            if let RecoveryGoal::Approval(id) = recovery.goal { state.approval(id) } else { None };
        if !request.as_ref().is_some_and(concerns_team) {
            note(&recovery);
        }
    }
    let machine = state.machine();
    note(&(machine.approvals, machine.deletion_floor_ms, seal, state.members(), state.issuers()));

    let mut resources = vec![Resource::Cluster];
    for instance in state.instances().into_iter().filter(|it| it.id != team) {
        resources.push(Resource::Instance(instance.id));
        note(&(&instance, state.rings(instance.id), state.import_params_of(instance.id)));
    }
    for mut key in state.keys(None, ALL).into_iter().filter(|it| it.instance != team) {
        resources.push(Resource::of_key(&key));
        // A key's history also has the attempts that were refused.
        (key.history, key.latest_change) = (0, None);
        note(&(&key, state.versions(key.id), state.registrations(key.id)));
    }

    for mut principal in state.principals(None, ALL) {
        if principal.instance == Some(team) {
            let held = HeldRoles::by(state, principal.id, &principal.groups, 0);
            for on in &resources {
                if Action::ALL
                    .iter()
                    .any(|it| *it != Action::Status && held.permit(*it, *on).is_ok())
                {
                    note(&("a right", &principal.name, on));
                }
            }
        } else if !people.contains(&principal.id) {
            // Which ring of the instance gets a principal's new keys is the team's choice.
            let mut homes = principal.home_rings.take().unwrap_or_default();
            homes.remove(&team);
            principal.home_instance.take_if(|id| *id == team);
            note(&(principal, homes));
        }
    }
    for token in state.tokens(None, ALL).into_iter().filter(|it| !is_member(it.principal)) {
        note(&token);
    }

    for binding in state.bindings(ALL) {
        // The bindings of a purged key are removed in the background.
        let is_orphan = binding.grant.scope != Scope::Cluster
            && state.instance_containing(binding.grant.scope).is_none();
        if !is_inside(binding.grant.scope) && !is_orphan {
            note(&binding);
        }
    }
    for request in state.approvals(None, ALL).into_iter().filter(|it| !is_inside(it.scope)) {
        if request.scope == Scope::Cluster || state.instance_containing(request.scope).is_some() {
            note(&request);
        }
    }
    for subscription in state.subscriptions() {
        if subscription.instance.map_or(!is_member(subscription.owner), |id| id != team) {
            note(&subscription);
        }
    }
    facts
}
