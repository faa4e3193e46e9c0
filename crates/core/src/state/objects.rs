//! The index of the objects in each key ring by their attributes. A hidden object has only the entry for its
//! earlier identifier.

use std::collections::BTreeSet;
use std::ops::Bound;

use uuid::Uuid;

use super::record_store::Table;
use super::table_keys::pair_key;
use super::{State, StateMut};
use crate::access::credentials::PIN_PREFIX;
use crate::access::grant::Scope;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{InstanceId, KeyId, RingId};
use crate::keys::model::KeyRecord;
use crate::keys::object::attributes::{Attribute, AttributeValue, NAME};
use crate::mutants::Mutant;

/// Stands for a name and a value.
type Term = [u8; 16];

/// The term that every object has.
const ANY_OBJECT: Term = [0; 16];

fn term(attribute: &Attribute) -> Term {
    let value = minicbor::to_vec(&attribute.value).expect("a vector has room");
    let hash = CanonicalHasher::new("conclave object attribute v1")
        .text(&attribute.name)
        .bytes(&value)
        .finish();
    std::array::from_fn(|at| hash[at])
}

fn identifier_term(identifier: &str) -> Term {
    let hash = CanonicalHasher::new("conclave object identifier v1").text(identifier).finish();
    std::array::from_fn(|at| hash[at])
}

/// The ID is inverted, so that the newest object comes first.
fn entry(ring: RingId, term: &Term, id: KeyId) -> Vec<u8> {
    [&ring.bytes()[..], term, &(!id.0.as_u128()).to_be_bytes()].concat()
}

/// Returns the entries that the index has for a key.
pub fn index_entries(key: &KeyRecord) -> BTreeSet<Vec<u8>> {
    let earlier_id = key.earlier_id().map(|id| entry(key.ring, &identifier_term(id), key.id));
    let Some(object) = key.object.as_ref().filter(|it| !it.status.is_hidden) else {
        return BTreeSet::from_iter(earlier_id.filter(|_| !Mutant::HidingFreesIdentifier.active()));
    };
    object
        .attributes
        .iter()
        .map(term)
        .chain([ANY_OBJECT])
        .map(|term| entry(key.ring, &term, key.id))
        .chain(earlier_id)
        .collect()
}

impl State<'_> {
    /// Returns up to `limit` objects of a key ring that have all `wanted` values, newest first and starting at `from`. Also
    /// returns where to continue, if the search has stopped at `limit` or after `max_reads` reads.
    ///
    /// Each term in turn skips ahead to its next object, so the rarest term decides the cost.
    pub fn locate_objects(
        &self,
        ring: RingId,
        wanted: &[Attribute],
        from: Option<KeyId>,
        limit: usize,
        max_reads: usize,
    ) -> (Vec<KeyId>, Option<KeyId>) {
        let terms =
            if wanted.is_empty() { vec![ANY_OBJECT] } else { wanted.iter().map(term).collect() };
        let (mut candidate, mut matches, mut found) =
            (from.unwrap_or(KeyId(Uuid::max())), 0, Vec::new());
        for term in terms.iter().cycle().take(max_reads.max(terms.len())) {
            let Some(next) = self.next_object(ring, term, candidate) else { return (found, None) };
            (matches, candidate) = (if next == candidate { matches + 1 } else { 1 }, next);
            if matches == terms.len() {
                if found.len() == limit {
                    break;
                }
                found.push(next);
                let Some(older) = next.0.as_u128().checked_sub(1) else { return (found, None) };
                (matches, candidate) = (0, KeyId(Uuid::from_u128(older)));
            }
        }
        (found, Some(candidate))
    }

    /// Returns the object of a key ring that had `identifier` on another server, even if it is hidden.
    pub fn object_by_earlier_id(&self, ring: RingId, identifier: &str) -> Option<KeyId> {
        self.next_object(ring, &identifier_term(identifier), KeyId(Uuid::max()))
    }

    /// Returns the newest object with `term` that is not newer than `from`.
    fn next_object(&self, ring: RingId, term: &Term, from: KeyId) -> Option<KeyId> {
        let [from, to] = [from, KeyId(Uuid::nil())].map(|id| entry(ring, term, id));
        let (found, _) = self
            .0
            .range(Table::ObjectAttributes, Bound::Included(&from), Bound::Included(&to), 1)
            .pop()?;
        Some(KeyId(Uuid::from_u128(!u128::from_be_bytes(*found.last_chunk()?))))
    }

    /// Returns up to `limit` visible objects of a key ring that have `name`, newest first.
    pub fn objects_named(&self, ring: RingId, name: &str, limit: usize) -> Vec<KeyId> {
        let value = AttributeValue::Text(name.to_owned());
        let wanted =
            Attribute { name: NAME.to_owned(), index: 0, value, format: 0, is_fixed: false };
        self.locate_objects(ring, &[wanted], None, limit, limit).0
    }

    /// Returns up to `limit` objects of an instance that have a duplicate name, above `after` and in ascending order.
    pub fn duplicates_of(
        &self,
        instance: InstanceId,
        after: Option<KeyId>,
        limit: usize,
    ) -> Vec<KeyId> {
        self.in_group(Table::DuplicateNames, instance.bytes(), after, limit)
    }

    /// Whether any object has a duplicate name.
    pub fn has_duplicate_names(&self) -> bool {
        !self.0.range(Table::DuplicateNames, Bound::Unbounded, Bound::Unbounded, 1).is_empty()
    }

    /// Whether [`Self::duplicates_of`] lists the key.
    pub fn is_listed_as_duplicate(&self, key: &KeyRecord) -> bool {
        let place = pair_key(key.instance.bytes(), key.id.bytes());
        self.0.get(Table::DuplicateNames, &place).is_some()
    }

    /// Whether an instance, or else the cluster, has visible objects.
    pub fn has_objects(&self, instance: Option<InstanceId>) -> bool {
        match instance {
            Some(id) => !self.rings_with_objects(id).is_empty(),
            None => !self
                .0
                .range(Table::ObjectAttributes, Bound::Unbounded, Bound::Unbounded, 1)
                .is_empty(),
        }
    }

    /// Returns the key rings of an instance that have a visible object.
    pub fn rings_with_objects(&self, instance: InstanceId) -> Vec<RingId> {
        let has_object =
            |ring: &RingId| self.next_object(*ring, &ANY_OBJECT, KeyId(Uuid::max())).is_some();
        self.rings(instance).iter().map(|ring| ring.id).filter(has_object).collect()
    }

    /// Whether a scope has objects, or is the home of a client that has connected with a pinned certificate.
    pub fn serves_objects(&self, scope: Scope) -> bool {
        let instance = match scope {
            Scope::Key(id) => return self.key(id).is_some_and(|key| key.object.is_some()),
            Scope::Instance(id) | Scope::Ring(id, _) => Some(id),
            Scope::Cluster => None,
        };
        self.has_objects(instance)
            || self.credentials_from(PIN_PREFIX, usize::MAX).into_iter().any(|(pin, owner)| {
                self.credential_use(&pin).is_some()
                    && self.principal(owner).is_some_and(|it| {
                        !it.disabled && (instance.is_none() || it.home_instance == instance)
                    })
            })
    }
}

impl StateMut<'_> {
    /// Updates the index for a key that was created, changed or purged.
    pub(crate) fn index_object(&mut self, before: Option<&KeyRecord>, after: Option<&KeyRecord>) {
        let [was, is] = [before, after].map(|key| key.map(index_entries).unwrap_or_default());
        if !Mutant::StaleObjectIndex.active() {
            was.difference(&is).for_each(|entry| self.0.delete(Table::ObjectAttributes, entry));
        }
        is.difference(&was)
            .for_each(|entry| self.0.put(Table::ObjectAttributes, entry, Vec::new()));
    }
}
