//! Role bindings, and their indexes by scope and by expiry.
//!
//! The index by scope exists from [`feature_levels::TENANT_BOUNDS`] on. It leaves out bindings on the whole cluster. The
//! index by expiry exists from [`feature_levels::BINDING_EXPIRIES`] on.

use super::record_store::Table;
use super::table_keys::{binding_key, prefix_end, subject_prefix};
use super::{State, StateMut};
use crate::access::grant::{Grant, Scope, Subject};
use crate::access::model::BindingRecord;
use crate::codec::Encodable;
use crate::ids::InstanceId;
use crate::{feature_levels, limits};
use minicbor::{Decode, Encode};
use std::ops::Bound;
use uuid::Uuid;

/// A record of [`Table::ScopeBindings`].
#[derive(Encode, Decode)]
struct ScopeBindingEntry {
    /// The instance whose binding limit this counts against. Stored because the grant's key may be purged first.
    #[n(0)]
    instance: InstanceId,
    #[n(1)]
    grant: Grant,
}

impl Encodable for ScopeBindingEntry {}

impl State<'_> {
    /// The bindings of one subject.
    pub fn bindings_of(&self, subject: &Subject) -> Vec<BindingRecord> {
        let from = subject_prefix(subject);
        let to = prefix_end(&from);
        let to = to.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.page(Table::Bindings, Bound::Included(&from), to, usize::MAX)
    }

    /// The binding of exactly this grant.
    pub fn binding(&self, grant: &Grant) -> Option<BindingRecord> {
        self.read(Table::Bindings, &binding_key(grant))
    }

    /// All bindings, in order of their subjects.
    pub fn bindings(&self, limit: usize) -> Vec<BindingRecord> {
        self.page(Table::Bindings, Bound::Unbounded, Bound::Unbounded, limit)
    }

    /// The number of bindings on an instance, its key rings and its keys.
    pub fn bindings_in(&self, instance: InstanceId) -> u64 {
        self.read(Table::ScopeBindings, instance.bytes()).unwrap_or_default()
    }

    /// The instance that contains a scope; `None` for the cluster and for an object that was removed.
    pub fn instance_containing(&self, scope: Scope) -> Option<InstanceId> {
        match scope {
            Scope::Cluster => None,
            Scope::Instance(instance) => self.instance(instance).map(|_| instance),
            Scope::Ring(instance, ring) => self.ring(instance, ring).map(|_| instance),
            Scope::Key(key) => self.key(key).map(|key| key.instance),
        }
    }

    /// Returns the instance whose binding limit an existing binding counts against.
    pub(crate) fn binding_counts_in(&self, grant: &Grant) -> Option<InstanceId> {
        let entry: ScopeBindingEntry = self.read(Table::ScopeBindings, &index_key(grant)?)?;
        Some(entry.instance)
    }

    /// At most `limit` grants on the instance, key ring or key with this id.
    pub(crate) fn grants_on(&self, object: Uuid, limit: usize) -> Vec<Grant> {
        let to = prefix_end(object.as_bytes());
        let to = to.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let from = Bound::Excluded(&object.as_bytes()[..]);
        let entries: Vec<ScopeBindingEntry> = self.page(Table::ScopeBindings, from, to, limit);
        entries.into_iter().map(|entry| entry.grant).collect()
    }

    /// At most `limit` grants whose bindings expired [`limits::EXPIRED_BINDING_MS`] or more before `now_ms`.
    pub(crate) fn long_expired_grants(&self, now_ms: u64, limit: usize) -> Vec<Grant> {
        let end = now_ms.saturating_sub(limits::EXPIRED_BINDING_MS - 1).to_be_bytes();
        let found =
            self.0.range(Table::BindingExpiries, Bound::Unbounded, Bound::Excluded(&end), limit);
        let binding =
            |key: &[u8]| self.read::<BindingRecord>(Table::Bindings, key.get(end.len()..)?);
        found.iter().filter_map(|(key, _)| Some(binding(key)?.grant)).collect()
    }
}

impl StateMut<'_> {
    /// Writes a role binding.
    pub fn put_binding(&mut self, binding: &BindingRecord) {
        let level = self.read().machine().feature_level();
        if level >= feature_levels::BINDING_EXPIRIES {
            self.unindex_expiry(&binding.grant);
            self.index_expiry(binding);
        }
        self.put(Table::Bindings, &binding_key(&binding.grant), binding);
        if level >= feature_levels::TENANT_BOUNDS
            && let Some(instance) = self.read().instance_containing(binding.grant.scope)
        {
            self.index_binding(instance, &binding.grant);
        }
    }

    /// Removes a role binding.
    pub fn delete_binding(&mut self, grant: &Grant) {
        self.unindex_expiry(grant);
        self.0.delete(Table::Bindings, &binding_key(grant));
        if let Some((instance, key)) = self.read().binding_counts_in(grant).zip(index_key(grant)) {
            self.0.delete(Table::ScopeBindings, &key);
            match self.read().bindings_in(instance).saturating_sub(1) {
                0 => self.0.delete(Table::ScopeBindings, instance.bytes()),
                count => self.put(Table::ScopeBindings, instance.bytes(), &count),
            }
        }
    }

    /// Adds a binding to the index by expiry, if it expires.
    pub(crate) fn index_expiry(&mut self, binding: &BindingRecord) {
        if let Some(key) = expiry_key(binding) {
            self.0.put(Table::BindingExpiries, &key, Vec::new());
        }
    }

    fn unindex_expiry(&mut self, grant: &Grant) {
        let key = self.read().binding(grant).and_then(|stored| expiry_key(&stored));
        if let Some(key) = key.filter(|key| self.0.get(Table::BindingExpiries, key).is_some()) {
            self.0.delete(Table::BindingExpiries, &key);
        }
    }

    /// Adds a binding to the index by scope, unless it is there already.
    pub(crate) fn index_binding(&mut self, instance: InstanceId, grant: &Grant) {
        let Some(key) = index_key(grant) else { return };
        if self.0.get(Table::ScopeBindings, &key).is_none() {
            self.insert(
                Table::ScopeBindings,
                &key,
                &ScopeBindingEntry { instance, grant: grant.clone() },
            );
            let count = self.read().bindings_in(instance) + 1;
            self.put(Table::ScopeBindings, instance.bytes(), &count);
        }
    }
}

fn expiry_key(binding: &BindingRecord) -> Option<Vec<u8>> {
    Some([&binding.until_ms?.to_be_bytes()[..], &binding_key(&binding.grant)].concat())
}

fn index_key(grant: &Grant) -> Option<Vec<u8>> {
    let object = match &grant.scope {
        Scope::Cluster => return None,
        Scope::Instance(instance) => instance.bytes(),
        Scope::Ring(_, ring) => ring.bytes(),
        Scope::Key(key) => key.bytes(),
    };
    Some([&object[..], &binding_key(grant)].concat())
}
