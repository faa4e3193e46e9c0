//! What a node keeps in memory to find those who have a role in one instance, without reading the others.

use super::record_store::Table;
use super::{State, binding_key, subject_of};
use crate::access::grant::Subject;
use crate::access::model::{BindingRecord, PrincipalRecord};
use crate::ids::{InstanceId, PrincipalId};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use uuid::Uuid;

/// The instance of a role binding. `None` stands for the cluster, and for a binding that the state has not indexed.
type Home = Option<InstanceId>;

/// Role bindings by instance, and principals by group. A binding is named by the key of its record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HolderIndex {
    homes: RedBlackTreeMapSync<Vec<u8>, Home>,
    bindings: RedBlackTreeSetSync<(Home, Vec<u8>)>,
    members: RedBlackTreeSetSync<(String, PrincipalId)>,
}

impl HolderIndex {
    pub(super) fn add_binding(&mut self, state: &State<'_>, binding: &BindingRecord) {
        let (key, home) = (binding_key(&binding.grant), state.binding_counts_in(&binding.grant));
        self.bindings.insert_mut((home, key.clone()));
        self.homes.insert_mut(key, home);
    }

    /// Takes over the change of the binding with this key.
    pub(super) fn follow_binding(&mut self, state: &State<'_>, key: &[u8]) {
        if let Some(home) = self.homes.get(key) {
            self.bindings.remove_mut(&(*home, key.to_vec()));
            self.homes.remove_mut(key);
        }
        if let Some(binding) = state.read(Table::Bindings, key) {
            self.add_binding(state, &binding);
        }
    }

    pub(super) fn replace_principal(
        &mut self,
        old: Option<&PrincipalRecord>,
        new: Option<&PrincipalRecord>,
    ) {
        let memberships = |who: &PrincipalRecord| -> Vec<_> {
            who.groups.iter().map(|group| (group.clone(), who.id)).collect()
        };
        for membership in old.into_iter().flat_map(memberships) {
            self.members.remove_mut(&membership);
        }
        for membership in new.into_iter().flat_map(memberships) {
            self.members.insert_mut(membership);
        }
    }

    pub(super) fn subjects(&self, home: Home) -> impl Iterator<Item = Subject> {
        let following = self.bindings.range((home, Vec::new())..);
        following.take_while(move |(of, _)| *of == home).filter_map(|(_, key)| subject_of(key))
    }

    pub(super) fn members(&self, group: &str) -> impl Iterator<Item = PrincipalId> + use<'_> {
        let [first, last] =
            [Uuid::nil(), Uuid::max()].map(|id| (group.to_owned(), PrincipalId(id)));
        self.members.range(first..=last).map(|(_, id)| *id)
    }
}
