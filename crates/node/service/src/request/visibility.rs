//! Computes which instances and key rings a caller can see: those where a role permits reading the whole or some part.

use conclave_core::access::HeldRoles;
use conclave_core::access::roles::Action;
use conclave_core::ids::{InstanceId, RingId};
use conclave_core::instances::model::InstanceRecord;
use conclave_core::machine::command::Scope;
use conclave_core::state::State;
use std::collections::BTreeSet;

/// The instances and key rings in which a caller's roles permit one read action, wholly or in part.
#[derive(Default)]
pub struct Visibility {
    everywhere: bool,
    /// The instances that are fully visible.
    whole: BTreeSet<InstanceId>,
    /// The instances that are at least partly visible.
    instances: BTreeSet<InstanceId>,
    rings: BTreeSet<(InstanceId, RingId)>,
}

impl Visibility {
    /// Computes the visibility for `action` from the caller's roles.
    pub fn of(held: &HeldRoles, action: Action, state: &State<'_>) -> Self {
        Self::of_scopes(held.scopes(action), state)
    }

    /// Computes where the caller has any role on keys, however narrow, or may read instances.
    pub fn of_any_role(held: &HeldRoles, state: &State<'_>) -> Self {
        Self::of_scopes(Self::scopes_of_any_role(held), state)
    }

    /// Like [`Self::of_any_role`], without the roles on single keys.
    pub fn beyond_single_keys(held: &HeldRoles, state: &State<'_>) -> Self {
        let scopes = Self::scopes_of_any_role(held);
        Self::of_scopes(scopes.filter(|scope| !matches!(scope, Scope::Key(_))), state)
    }

    fn scopes_of_any_role(held: &HeldRoles) -> impl Iterator<Item = Scope> {
        held.all()
            .filter(|(rights, _)| {
                !rights.role.is_administrative() || rights.permits(Action::GetInstance)
            })
            .map(|(_, scope)| scope)
    }

    fn of_scopes(scopes: impl Iterator<Item = Scope>, state: &State<'_>) -> Self {
        let mut sight = Self::default();
        for scope in scopes {
            match scope {
                Scope::Cluster => sight.everywhere = true,
                Scope::Instance(instance) => sight.add_whole(instance),
                Scope::Ring(instance, ring) => sight.add_ring(instance, ring),
                Scope::Key(key) => {
                    if let Some(key) = state.key(key) {
                        sight.add_ring(key.instance, key.ring);
                    }
                }
            }
        }
        sight
    }

    /// Returns the instances of which at least a part is visible, ascending by ID.
    pub fn instances(&self, state: &State<'_>) -> Vec<InstanceRecord> {
        match self.everywhere {
            true => state.instances(),
            false => self.instances.iter().filter_map(|id| state.instance(*id)).collect(),
        }
    }

    /// Returns whether every instance is visible.
    pub fn has_all(&self) -> bool {
        self.everywhere
    }

    /// Returns whether at least part of the instance is visible.
    pub fn has_instance(&self, instance: InstanceId) -> bool {
        self.everywhere || self.instances.contains(&instance)
    }

    /// Returns whether the whole instance is visible.
    pub fn has_whole(&self, instance: InstanceId) -> bool {
        self.everywhere || self.whole.contains(&instance)
    }

    /// Returns whether at least part of the key ring is visible.
    pub fn has_ring(&self, instance: InstanceId, ring: RingId) -> bool {
        self.has_whole(instance) || self.rings.contains(&(instance, ring))
    }

    fn add_whole(&mut self, instance: InstanceId) {
        self.whole.insert(instance);
        self.instances.insert(instance);
    }

    fn add_ring(&mut self, instance: InstanceId, ring: RingId) {
        self.rings.insert((instance, ring));
        self.instances.insert(instance);
    }
}
