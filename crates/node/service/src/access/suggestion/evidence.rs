//! What the records show about a principal's use of each of its bindings.

use crate::access::silent_clients;
use conclave_core::access::Resource;
use conclave_core::access::model::{BindingRecord, PrincipalRecord};
use conclave_core::access::roles::{Action, Role};
use conclave_core::ids::{InstanceId, KeyId, RingId};
use conclave_core::limits::{DAY_MS, USAGE_DAYS};
use conclave_core::machine::command::{Scope, Subject};
use conclave_core::machine::entry::EntryTime;
use conclave_core::state::State;
use std::collections::{BTreeMap, BTreeSet};

/// The most keys of one key ring that get a binding each for one action. Nobody would review more, so the ring gets one.
pub const KEYS_PER_RING: usize = 20;
/// How long a change counts as evidence: long enough to include a yearly rotation that came late.
const CHANGE_DAYS: u64 = 400;

/// A principal's current bindings, and what it did with them. Its size does not depend on the number of keys.
pub(super) struct Evidence {
    pub(super) principal: PrincipalRecord,
    pub(super) now: EntryTime,
    pub(super) bindings: Vec<UsedBinding>,
    /// The positions in `bindings`, by scope.
    by_scope: BTreeMap<Scope, Vec<usize>>,
    /// The rings in which bindings on single keys would not do, above all because the principal creates keys there.
    pub(super) whole_rings: BTreeSet<RingId>,
    /// The scopes whose records were all read.
    pub(super) scanned: BTreeSet<Scope>,
    pub(super) has_voted: bool,
    /// Whether the principal can fetch keys, and the caller has not ruled out that it holds any.
    pub(super) may_hold_keys: bool,
    pub(super) is_kmip_client: bool,
    /// Whether rights are kept because the principal may hold a key or a data key.
    pub(super) has_fetched: bool,
    pub(super) doubts: Doubts,
}

/// The reasons, found while reading the records, for which the evidence may be wrong.
#[derive(Default)]
pub(super) struct Doubts {
    /// A node has not reported the uses that preceded the call.
    pub(super) has_unreported_uses: bool,
    /// Uses that were counted without a principal were taken for this principal's.
    pub(super) has_shared_counts: bool,
    pub(super) has_purged_keys: bool,
    /// Records of changes before this time were dropped.
    pub(super) changes_dropped_ms: Option<u64>,
    /// When the newest of the bindings was made, if that was within the period of the usage counts.
    pub(super) newest_binding_ms: Option<u64>,
}

/// A binding, and where each of its actions was needed.
pub(super) struct UsedBinding {
    pub(super) record: BindingRecord,
    /// The needs on single keys. A set stops growing once it exceeds [`KEYS_PER_RING`].
    keys: BTreeMap<(Action, InstanceId, RingId), BTreeSet<KeyId>>,
    /// The needs on a whole key ring, or in the binding's whole scope.
    places: BTreeSet<(Action, Scope)>,
    /// Whether the principal did something that a narrowed binding would not permit.
    pub(super) is_needed_whole: bool,
}

/// The narrowest kind of scope to propose.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Granularity {
    Keys,
    Rings,
    /// The scope of the existing binding.
    Unchanged,
}

impl Evidence {
    /// Starts with the principal's own bindings and those of its groups, and no use of them.
    pub(super) fn new(
        state: &State<'_>,
        principal: PrincipalRecord,
        now: EntryTime,
        is_recent_only: bool,
    ) -> Self {
        let groups = principal.groups.iter().cloned().map(Subject::Group);
        let subjects = [Subject::Principal(principal.id)].into_iter().chain(groups);
        let records = subjects.flat_map(|subject| state.bindings_of(&subject));
        let bindings: Vec<_> = records
            .filter(|it| it.is_current(now.rights_ms()) && exists(state, it.grant.scope))
            .map(UsedBinding::new)
            .collect();
        let mut by_scope = BTreeMap::<_, Vec<_>>::new();
        for (at, binding) in bindings.iter().enumerate() {
            by_scope.entry(binding.record.grant.scope).or_default().push(at);
        }

        let can_fetch = bindings.iter().any(|held| silent_clients::can_fetch(held.record.rights()));
        let (whole_rings, scanned, has_voted, doubts) = Default::default();
        Self {
            is_kmip_client: silent_clients::is_kmip_client(state, &principal),
            may_hold_keys: can_fetch && !is_recent_only,
            has_fetched: false,
            principal,
            now,
            bindings,
            by_scope,
            whole_rings,
            scanned,
            has_voted,
            doubts,
        }
    }

    /// The start of the first day whose usage counts are kept.
    pub(super) fn uses_since_ms(&self) -> u64 {
        (self.now.at_ms / DAY_MS).saturating_sub(u64::from(USAGE_DAYS - 1)) * DAY_MS
    }

    /// The start of the first day whose changes count.
    pub(super) fn changes_since_ms(&self) -> u64 {
        (self.now.at_ms / DAY_MS).saturating_sub(CHANGE_DAYS - 1) * DAY_MS
    }

    /// Notes that the principal needed `action` on a resource, or somewhere for `None`. The records do not say which
    /// binding permitted it, so it counts for each one that could have.
    pub(super) fn note(&mut self, action: Action, on: Option<Resource>) {
        self.each_binding_on(on, |binding| binding.note(action, on));
    }

    /// Like [`Self::note`], for a change that a narrowed binding would not permit.
    pub(super) fn note_whole(&mut self, action: Action, on: Option<Resource>) {
        let mut grants_from_others = false;
        self.note(action, on);
        self.each_binding_on(on, |binding| {
            let rights = binding.record.rights();
            let permits = rights.permits(action);
            grants_from_others |=
                permits && action == Action::BindRole && !rights.is_unrestricted();
            binding.is_needed_whole |= permits;
        });
        // The holder of a narrowed binding can grant only what its bindings permit together.
        if grants_from_others {
            self.each_binding_on(None, |binding| binding.is_needed_whole = true);
        }
    }

    fn each_binding_on(&mut self, on: Option<Resource>, mut visit: impl FnMut(&mut UsedBinding)) {
        let Some(on) = on else { return self.bindings.iter_mut().for_each(visit) };
        for at in on.scopes().filter_map(|scope| self.by_scope.get(&scope)).flatten() {
            visit(&mut self.bindings[*at]);
        }
    }
}

impl UsedBinding {
    fn new(record: BindingRecord) -> Self {
        Self { record, keys: BTreeMap::new(), places: BTreeSet::new(), is_needed_whole: false }
    }

    /// Whether the records could show the binding to be unused.
    pub(super) fn is_measurable(&self) -> bool {
        !self.record.grant.role.is_administrative()
            && self.record.rights().actions().any(is_recorded)
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_needed_whole || !self.keys.is_empty() || !self.places.is_empty()
    }

    pub(super) fn has_used(&self, action: Action) -> bool {
        self.keys.keys().any(|it| it.0 == action) || self.places.iter().any(|it| it.0 == action)
    }

    /// The key uses and changes that the binding permits, and of which there is no record.
    pub(super) fn unused_actions(&self) -> impl Iterator<Item = Action> {
        self.record.rights().actions().filter(|it| is_recorded(*it) && !self.has_used(*it))
    }

    /// Returns each needed action with each scope in which to grant it. All of them lie within the binding's scope.
    pub(super) fn needs(
        &self,
        granularity: Granularity,
        whole_rings: &BTreeSet<RingId>,
    ) -> BTreeSet<(Action, Scope)> {
        let own = self.record.grant.scope;
        let mut needs = self.places.clone();
        for (&(action, instance, ring), keys) in &self.keys {
            let of_ring = (action, Scope::Ring(instance, ring));
            let is_by_key = granularity == Granularity::Keys
                && keys.len() <= KEYS_PER_RING
                && !whole_rings.contains(&ring)
                && !self.places.contains(&of_ring);
            match is_by_key {
                true => needs.extend(keys.iter().map(|key| (action, Scope::Key(*key)))),
                false => needs.extend([of_ring]),
            }
        }
        let keeps_scope = granularity == Granularity::Unchanged || matches!(own, Scope::Key(_));
        let widen = |(action, scope)| match keeps_scope || self.places.contains(&(action, own)) {
            true => (action, own),
            false => (action, scope),
        };
        needs.into_iter().map(widen).collect()
    }

    fn note(&mut self, action: Action, on: Option<Resource>) {
        let rights = self.record.rights();
        if !rights.permits(action) {
            // A Writer can request a deletion for others to approve, unless its binding is narrowed.
            self.is_needed_whole |= action == Action::DeleteKey
                && rights.role == Role::Writer
                && rights.is_unrestricted();
            return;
        }
        match on {
            Some(Resource::Key(instance, ring, key)) => {
                let keys = self.keys.entry((action, instance, ring)).or_default();
                if keys.len() <= KEYS_PER_RING {
                    keys.insert(key);
                }
            }
            Some(Resource::Ring(instance, ring)) => {
                self.places.insert((action, Scope::Ring(instance, ring)));
            }
            _ => {
                self.places.insert((action, self.record.grant.scope));
            }
        }
    }
}

/// Whether a successful call with this action leaves a record. Reads leave none.
pub(super) fn is_recorded(action: Action) -> bool {
    action.is_use() || action.is_change()
}

/// Whether the object of a scope exists. The cluster removes the bindings on other objects by itself.
pub(super) fn exists(state: &State<'_>, scope: Scope) -> bool {
    match scope {
        Scope::Cluster => true,
        Scope::Instance(instance) => state.instance(instance).is_some(),
        Scope::Ring(instance, ring) => state.ring(instance, ring).is_some(),
        Scope::Key(key) => state.key(key).is_some(),
    }
}
