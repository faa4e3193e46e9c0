//! The object on which an action is authorized, and the scopes that contain it.

use super::grant::Scope;
use crate::ids::{InstanceId, KeyId, RingId};
use crate::keys::model::KeyRecord;
use crate::machine::outcome::ObjectKind;
use crate::state::State;

/// The target of an action, for authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The cluster itself.
    Cluster,
    /// An instance.
    Instance(InstanceId),
    /// A key ring.
    Ring(InstanceId, RingId),
    /// A key, with the instance and key ring that contain it.
    Key(InstanceId, RingId, KeyId),
    /// A key that does not exist.
    UnknownKey,
}

impl Resource {
    /// Returns the resource for a key, including its instance and key ring.
    pub fn of_key(key: &KeyRecord) -> Self {
        Self::Key(key.instance, key.ring, key.id)
    }

    /// The instance that contains this resource, if any.
    pub fn instance(self) -> Option<InstanceId> {
        match self {
            Self::Cluster | Self::UnknownKey => None,
            Self::Instance(instance) | Self::Ring(instance, _) | Self::Key(instance, ..) => {
                Some(instance)
            }
        }
    }

    /// Returns the resource that a scope names.
    pub fn of_scope(state: &State<'_>, scope: Scope) -> Self {
        let key = if let Scope::Key(key) = scope { state.key(key) } else { None };
        Self::in_scope(scope, key.as_ref())
    }

    /// Like `of_scope`, but takes the key record of a key scope instead of reading it from the state.
    pub(crate) fn in_scope(scope: Scope, key: Option<&KeyRecord>) -> Self {
        match scope {
            Scope::Cluster => Self::Cluster,
            Scope::Instance(instance) => Self::Instance(instance),
            Scope::Ring(instance, ring) => Self::Ring(instance, ring),
            Scope::Key(_) => key.map_or(Self::UnknownKey, Self::of_key),
        }
    }

    /// Whether this resource lies within `scope`, so that roles bound in `scope` apply to it.
    pub fn is_in(self, scope: Scope) -> bool {
        let (instance, ring, key) = match self {
            Self::Cluster | Self::UnknownKey => (None, None, None),
            Self::Instance(instance) => (Some(instance), None, None),
            Self::Ring(instance, ring) => (Some(instance), Some(ring), None),
            Self::Key(instance, ring, key) => (Some(instance), Some(ring), Some(key)),
        };
        match scope {
            Scope::Cluster => true,
            Scope::Instance(of) => instance == Some(of),
            Scope::Ring(of, in_ring) => (instance, ring) == (Some(of), Some(in_ring)),
            Scope::Key(of) => key == Some(of),
        }
    }

    /// The scopes that contain this resource, in ascending order.
    pub fn scopes(self) -> impl Iterator<Item = Scope> {
        let (ring, key) = match self {
            Self::Cluster | Self::UnknownKey | Self::Instance(_) => (None, None),
            Self::Ring(instance, ring) => (Some(Scope::Ring(instance, ring)), None),
            Self::Key(instance, ring, key) => {
                (Some(Scope::Ring(instance, ring)), Some(Scope::Key(key)))
            }
        };
        [Some(Scope::Cluster), self.instance().map(Scope::Instance), ring, key]
            .into_iter()
            .flatten()
    }

    /// The object kind to report as not found to callers who may not see this resource.
    pub(super) fn thing(self) -> ObjectKind {
        match self {
            Self::Cluster | Self::Instance(_) => ObjectKind::Instance,
            Self::Ring(..) => ObjectKind::Ring,
            Self::Key(..) | Self::UnknownKey => ObjectKind::Key,
        }
    }
}
