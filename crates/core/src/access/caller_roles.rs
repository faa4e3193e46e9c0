//! A caller's own roles, which the service reports to a front end so that it offers only what they permit.

use super::roles::Role;
use super::{Authenticated, HeldRoles, Resource};
use crate::approvals::removal::authority;
use crate::approvals::signing::SigningKey;
use crate::ids::{InstanceId, KeyId, RingId};
use crate::state::State;
use crate::state::view::StateView;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

/// The roles of a caller, with the names of the objects on which they are bound.
#[derive(Clone, Debug)]
pub struct CallerRoles {
    /// The bindings, held directly or through a group.
    pub held: HeldRoles,
    /// Whether the caller is suspended.
    pub is_suspended: bool,
    /// See [`authority::approver_role`].
    pub approver_role: Option<Role>,
    /// The caller's groups, including those that its JWT asserts.
    pub groups: BTreeSet<String>,
    /// The issuers whose JWTs the caller can log in with.
    pub issuers: BTreeSet<String>,
    /// The caller's passkeys.
    pub passkeys: Vec<SigningKey>,
    /// The instances to which a binding applies wholly or in part, by name.
    pub instances: BTreeMap<String, InstanceOfCaller>,
}

/// An instance to which one of a caller's bindings applies.
#[derive(Clone, Debug)]
pub struct InstanceOfCaller {
    /// The id of the instance.
    pub id: InstanceId,
    /// Whether the network rules of the instance refuse the caller's address.
    pub refuses_address: bool,
    /// The key rings on which, or on a key of which, a role is bound, by name.
    pub rings: BTreeMap<String, RingId>,
    /// The name of the key ring that gets the caller's new keys instead of the default ring.
    pub home_ring: Option<String>,
    /// The keys on which a role is bound, each with its key ring.
    pub keys: BTreeMap<KeyId, RingId>,
}

/// A front end attaches this to an in-process `ListPermissions` call, and the service fills it. No request from the
/// network can carry one.
#[derive(Clone, Debug, Default)]
pub struct CallerRolesSlot(pub Arc<OnceLock<CallerRoles>>);

impl CallerRoles {
    /// Collects the roles that a caller at `address` holds at `now_ms`.
    pub fn of(
        state: &State<'_>,
        view: &StateView,
        who: &Authenticated,
        address: Option<IpAddr>,
        now_ms: u64,
    ) -> Self {
        let held = HeldRoles::of(view, who, now_ms);
        let mut places: BTreeMap<Option<InstanceId>, Vec<Resource>> = BTreeMap::new();
        for (_, scope) in held.all() {
            let place = Resource::of_scope(state, scope);
            if place != Resource::UnknownKey {
                places.entry(place.instance()).or_default().push(place);
            }
        }
        let principal = state.principal(who.caller().principal());
        let mut instances = BTreeMap::new();
        let reached: Vec<_> = match places.contains_key(&None) {
            true => view.instances().collect(),
            false => places.keys().filter_map(|id| view.instance((*id)?)).collect(),
        };
        for record in reached {
            let within = places.get(&Some(record.id));
            let rule = record.rules.as_ref().and_then(|rules| rules.refusing(address));
            let mut instance = InstanceOfCaller {
                id: record.id,
                refuses_address: rule.is_some(),
                rings: BTreeMap::new(),
                home_ring: (principal.as_ref())
                    .and_then(|it| state.ring(record.id, it.home_ring(record.id)?))
                    .map(|ring| ring.name),
                keys: BTreeMap::new(),
            };
            for place in within.into_iter().flatten() {
                if let Resource::Ring(_, ring) | Resource::Key(_, ring, _) = *place {
                    instance.rings.extend(state.ring(record.id, ring).map(|it| (it.name, ring)));
                }
                if let Resource::Key(_, ring, key) = *place {
                    instance.keys.insert(key, ring);
                }
            }
            instances.insert(record.name.clone(), instance);
        }
        let credentials: Vec<_> = principal.iter().flat_map(|it| it.credentials()).collect();
        let issuers = credentials.iter().filter_map(|it| it.issuer().map(str::to_owned)).collect();
        let keys = credentials.iter().filter_map(|it| it.signing_key());
        Self {
            held,
            is_suspended: who.is_suspended(),
            approver_role: authority::approver_role(state, who, now_ms),
            groups: who.groups().clone(),
            issuers,
            passkeys: keys.filter(|key| key.is_passkey()).cloned().collect(),
            instances,
        }
    }
}
