//! An immutable snapshot of the small global state: access control and the seal. The applier replaces it before
//! publishing an applied index, so request handlers can read it without a lock.

use super::digest::TouchedRecordKey;
use super::holder_index::HolderIndex;
use super::record_store::{RecordsRead, Table};
use super::request_index::RequestIndex;
use super::table_keys::pair_key;
use crate::access::grant::{Scope, Subject};
use crate::access::issuers::IssuerRecord;
use crate::access::login::{Login, LoginRevocations};
use crate::access::model::{AccessKey, BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::{AccessLookup, Resource};
use crate::approvals::entitlement::AcceptedEntitlementsRecord;
use crate::approvals::policy::ApprovalPolicy;
use crate::ids::{InstanceId, PrincipalId, TokenId};
use crate::instances::model::InstanceRecord;
use crate::membership::MembersRecord;
use crate::mutants::Mutant;
use crate::seal::model::SealRecord;
use crate::state::{self, State};
use crate::time::EntryTime;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use uuid::Uuid;

/// A persistent map: cloning is cheap, and modifying a clone copies only one path of the tree.
type PersistentMap<K, V> = RedBlackTreeMapSync<K, V>;

/// Principals, tokens, bindings, instances and seal as of one applied index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateView {
    index: u64,
    time: EntryTime,
    feature_level: u32,
    seal: Option<Arc<SealRecord>>,
    approvals: Option<Arc<ApprovalPolicy>>,
    members: Arc<MembersRecord>,
    access: Arc<AccessIndex>,
    instances: Arc<InstanceIndex>,
    requests: RequestIndex,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct InstanceIndex {
    by_id: PersistentMap<InstanceId, Arc<InstanceRecord>>,
    names: PersistentMap<String, InstanceId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct AccessIndex {
    principals: PersistentMap<PrincipalId, Arc<PrincipalRecord>>,
    credentials: PersistentMap<String, PrincipalId>,
    issuers: PersistentMap<String, Arc<IssuerRecord>>,
    tokens: PersistentMap<TokenId, Arc<TokenRecord>>,
    token_owners: RedBlackTreeSetSync<(PrincipalId, TokenId)>,
    revoked_logins: PersistentMap<Uuid, Arc<LoginRevocations>>,
    bindings: PersistentMap<Subject, Vec<BindingRecord>>,
    holders: HolderIndex,
    /// By the key of their record.
    accepted: PersistentMap<Vec<u8>, Arc<AcceptedEntitlementsRecord>>,
}

impl StateView {
    /// Builds the view from all records, as of log index `index`.
    pub fn load(records: &dyn RecordsRead, index: u64) -> Self {
        let state = State(records);
        let machine = state.machine();
        Self {
            index,
            time: machine.time(),
            feature_level: machine.feature_level(),
            approvals: machine.approvals.map(Arc::new),
            seal: state.seal().map(Arc::new),
            members: Arc::new(state.members()),
            access: Arc::new(AccessIndex::load(&state)),
            instances: Arc::new(InstanceIndex::load(&state)),
            requests: RequestIndex::load(&state),
        }
    }

    /// Returns the view after applying the entries up to `index`, which modified the `touched` records.
    #[must_use]
    pub fn advance(
        &self,
        records: &dyn RecordsRead,
        index: u64,
        touched: &[TouchedRecordKey],
    ) -> Self {
        let state = State(records);
        let mut next = self.clone();
        next.index = index;
        let machine = state.machine();
        next.time = machine.time();
        next.feature_level = machine.feature_level();
        next.approvals = machine.approvals.map(Arc::new);
        // Only modified records are read, so the cost does not depend on the size of the state.
        for TouchedRecordKey { table, key } in touched {
            match table {
                Table::Meta if key == state::SEAL => next.seal = state.seal().map(Arc::new),
                Table::Meta if key == state::MEMBERS => next.members = Arc::new(state.members()),
                Table::Principals
                | Table::CertificateNames
                | Table::Tokens
                | Table::LoginRevocations
                | Table::Issuers
                | Table::Accepted
                | Table::ScopeBindings
                | Table::Bindings => Arc::make_mut(&mut next.access).follow(&state, *table, key),
                Table::Approvals => next.requests.follow(&state, key),
                Table::Tombstones => next.requests.follow_tombstone(&state, key),
                Table::Instances | Table::InstanceNames => {
                    Arc::make_mut(&mut next.instances).follow(&state, *table, key);
                }
                _ => {}
            }
        }
        next
    }

    /// Returns the applied log index that this view reflects.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The time of the newest entry in the view.
    pub fn time(&self) -> EntryTime {
        self.time
    }

    pub(crate) fn requests(&self) -> &RequestIndex {
        &self.requests
    }

    /// The feature level of the cluster.
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// All role bindings, in order of their subjects.
    pub fn bindings(&self) -> impl Iterator<Item = &BindingRecord> {
        self.access.bindings.values().flatten()
    }

    /// Those who have a role on the cluster, or anywhere in one of these instances. There may be a few others.
    pub fn subjects_near(
        &self,
        instances: impl IntoIterator<Item = InstanceId>,
    ) -> BTreeSet<Subject> {
        let homes = instances.into_iter().map(Some).chain([None]);
        homes.flat_map(|home| self.access.holders.subjects(home)).collect()
    }

    /// The role bindings of [`Self::subjects_near`], in order of their subjects.
    pub fn bindings_near(
        &self,
        instances: impl IntoIterator<Item = InstanceId>,
    ) -> impl Iterator<Item = &BindingRecord> {
        self.subjects_near(instances).into_iter().flat_map(|subject| self.bindings_of(&subject))
    }

    /// These principals, and the members of these groups.
    pub(crate) fn principals_of(&self, subjects: BTreeSet<Subject>) -> BTreeSet<PrincipalId> {
        let mut ids = BTreeSet::new();
        for subject in subjects {
            match subject {
                Subject::Principal(id) => ids.extend([id]),
                Subject::Group(name) => ids.extend(self.access.holders.members(&name)),
            }
        }
        ids
    }

    /// The principals that the cluster stores as members of a group, ascending by id.
    pub fn group_members(&self, group: &str) -> impl Iterator<Item = &PrincipalRecord> + use<'_> {
        let ids = self.access.holders.members(group);
        ids.filter_map(|id| self.access.principals.get(&id)).map(Arc::as_ref)
    }

    /// The role bindings of one subject, in order of their scopes.
    pub fn bindings_of(&self, subject: &Subject) -> &[BindingRecord] {
        self.access.bindings.get(subject).map_or(&[], Vec::as_slice)
    }

    /// Returns the scopes in which the rules for key use may differ from those in `earlier`, for the same caller with the
    /// same bindings. Watches depend on it, so the patterns make each new field of the view need a decision here.
    pub(crate) fn scopes_with_other_rules(&self, earlier: &Self) -> BTreeSet<Scope> {
        // Besides the bindings and the log position, the ignored fields only serve to authenticate a caller.
        let Self {
            feature_level,
            seal,
            approvals,
            instances,
            access,
            members: _,
            requests: _,
            index: _,
            time: _,
        } = self;
        let AccessIndex {
            bindings: _,
            holders: _,
            principals: _,
            credentials: _,
            issuers,
            // Acceptances only permit more.
            accepted: _,
            tokens: _,
            token_owners: _,
            revoked_logins: _,
        } = &**access;
        // An instance's record has its name too.
        let InstanceIndex { by_id, names: _ } = &**instances;

        if *feature_level != earlier.feature_level
            || *approvals != earlier.approvals
            // An exclusive policy has not accepted the new settings of an issuer.
            || (!Arc::ptr_eq(access, &earlier.access) && *issuers != earlier.access.issuers)
            || seal.as_ref().map_or(0, |seal| seal.generation) != earlier.generation()
        {
            return BTreeSet::from([Scope::Cluster]);
        }
        if Arc::ptr_eq(instances, &earlier.instances) {
            return BTreeSet::new();
        }

        let changed = earlier.instances().filter(|record| by_id.get(&record.id) != Some(*record));
        changed.map(|record| Scope::Instance(record.id)).collect()
    }

    /// All principals, ascending by id.
    pub fn principals(&self) -> impl Iterator<Item = &PrincipalRecord> {
        self.access.principals.values().map(Arc::as_ref)
    }

    /// All tokens, ascending by id.
    pub fn tokens(&self) -> impl Iterator<Item = &TokenRecord> {
        self.access.tokens.values().map(Arc::as_ref)
    }

    /// The tokens of one principal, ascending by id.
    pub fn tokens_of(&self, principal: PrincipalId) -> impl Iterator<Item = &TokenRecord> {
        let [first, last] = [Uuid::nil(), Uuid::max()].map(|id| (principal, TokenId(id)));
        let own = self.access.token_owners.range(first..=last);
        own.filter_map(|(_, id)| self.access.tokens.get(id)).map(Arc::as_ref)
    }

    /// Returns the access key with this id, and its owner.
    pub fn access_key(&self, id: TokenId) -> Option<(PrincipalId, &AccessKey)> {
        let token = self.access.tokens.get(&id)?;
        Some((token.principal, token.access_key.as_deref()?))
    }

    /// Returns the instance with this id.
    pub fn instance(&self, id: InstanceId) -> Option<&Arc<InstanceRecord>> {
        self.instances.by_id.get(&id)
    }

    /// Returns the id of the instance with this name.
    pub fn instance_named(&self, name: &str) -> Option<InstanceId> {
        self.instances.names.get(name).copied()
    }

    /// All instances, ascending by id.
    pub fn instances(&self) -> impl Iterator<Item = &Arc<InstanceRecord>> {
        self.instances.by_id.values()
    }

    /// Returns the seal record, or `None` if the cluster is not initialized.
    pub fn seal(&self) -> Option<&Arc<SealRecord>> {
        self.seal.as_ref()
    }

    /// Returns the desired membership and the nodes that are barred from joining.
    pub fn members(&self) -> &MembersRecord {
        &self.members
    }

    /// Returns the cluster-wide approval policy.
    pub fn approval_policy(&self) -> Option<&ApprovalPolicy> {
        self.approvals.as_deref()
    }

    /// The issuers of JWTs, in order of their names.
    pub fn issuers(&self) -> impl Iterator<Item = &Arc<IssuerRecord>> {
        self.access.issuers.values()
    }
}

impl AccessLookup for StateView {
    fn principal(&self, id: PrincipalId) -> Option<Cow<'_, PrincipalRecord>> {
        self.access.principals.get(&id).map(|record| Cow::Borrowed(&**record))
    }

    fn token(&self, id: TokenId) -> Option<Cow<'_, TokenRecord>> {
        self.access.tokens.get(&id).map(|record| Cow::Borrowed(&**record))
    }

    fn owner_of(&self, credential: &str) -> Option<PrincipalId> {
        self.access.credentials.get(credential).copied()
    }

    fn issuer_added_again_at(&self, name: &str) -> Option<u64> {
        self.access.issuers.get(name)?.added_again_at
    }

    fn issuer_changed_at(&self, name: &str) -> Option<u64> {
        self.access.issuers.get(name)?.changed_at
    }

    fn exclusive_since(&self, instance: InstanceId) -> Option<u64> {
        self.instance(instance)?.exclusive_since
    }

    fn accepted_in(&self, instance: InstanceId, principal: PrincipalId) -> BTreeSet<u64> {
        let found = self.access.accepted.get(&pair_key(instance.bytes(), principal.bytes())[..]);
        found.map(|record| record.0.clone()).unwrap_or_default()
    }

    fn has_issuer(&self, name: &str) -> bool {
        self.access.issuers.contains_key(name)
    }

    fn generation(&self) -> u64 {
        self.seal.as_ref().map_or(0, |seal| seal.generation)
    }

    fn is_revoked(&self, certificate: &[u8; 32]) -> bool {
        self.members.is_revoked(certificate)
    }

    fn is_login_revoked(&self, principal: PrincipalId, login: &Login) -> bool {
        let all = &self.access.revoked_logins;
        !all.is_empty()
            && login
                .revocation_keys(principal)
                .filter_map(|id| all.get(&id))
                .any(|it| it.cover(login))
    }

    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord)) {
        self.access.bindings.get(subject).into_iter().flatten().for_each(see);
    }

    fn each_binding_on(
        &self,
        subject: &Subject,
        on: Resource,
        see: &mut dyn FnMut(&BindingRecord),
    ) {
        /// Up to this many bindings, a scan is faster than a search for each scope.
        const FEW: usize = 8;
        let Some(all) = self.access.bindings.get(subject) else { return };
        if all.len() <= FEW {
            return all.iter().for_each(see);
        }
        // The bindings are in the order of their table keys, which is that of their scopes.
        let mut rest = &all[..];
        for scope in on.scopes() {
            if rest.first().is_some_and(|it| it.grant.scope < scope) {
                rest = &rest[rest.partition_point(|it| it.grant.scope < scope)..];
            }
            rest.iter().take_while(|it| it.grant.scope == scope).for_each(&mut *see);
        }
    }
}

impl AccessIndex {
    fn load(state: &State<'_>) -> Self {
        let mut access = Self::default();
        for record in state.principals(None, usize::MAX) {
            for credential in record.credentials() {
                access.credentials.insert_mut(credential.id(), record.id);
            }
            access.holders.replace_principal(None, Some(&record));
            access.principals.insert_mut(record.id, Arc::new(record));
        }
        for record in state.tokens(None, usize::MAX) {
            access.set_token(record.id, Some(record));
        }
        for (key, value) in
            state.0.range(Table::LoginRevocations, Bound::Unbounded, Bound::Unbounded, usize::MAX)
        {
            if Mutant::LoginRevocationsNotLoaded.active() {
                break;
            }
            access.revoked_logins.insert_mut(id_of(&key), Arc::new(state::decode_record(&value)));
        }
        for (key, value) in
            state.0.range(Table::Accepted, Bound::Unbounded, Bound::Unbounded, usize::MAX)
        {
            access.accepted.insert_mut(key, Arc::new(state::decode_record(&value)));
        }
        for record in state.issuers() {
            access.issuers.insert_mut(record.name.clone(), Arc::new(record));
        }
        let bindings = state.bindings(usize::MAX);
        for binding in &bindings {
            access.holders.add_binding(state, binding);
        }
        for of_subject in bindings.chunk_by(|a, b| a.grant.subject == b.grant.subject) {
            access.bindings.insert_mut(of_subject[0].grant.subject.clone(), of_subject.to_vec());
        }
        access
    }

    fn set_token(&mut self, id: TokenId, record: Option<TokenRecord>) {
        if let Some(old) = self.tokens.get(&id) {
            self.token_owners.remove_mut(&(old.principal, id));
        }
        if let Some(new) = &record {
            self.token_owners.insert_mut((new.principal, id));
        }
        set(&mut self.tokens, id, record.map(Arc::new));
    }

    /// Reloads one modified or deleted record from `state`.
    fn follow(&mut self, state: &State<'_>, table: Table, key: &[u8]) {
        match table {
            Table::Principals => {
                let id = PrincipalId(id_of(key));
                let (old, new) = (self.principals.get(&id), state.principal(id));
                self.holders.replace_principal(old.map(Arc::as_ref), new.as_ref());
                set(&mut self.principals, id, new.map(Arc::new));
            }
            Table::CertificateNames => {
                let id = text_of(key);
                set(&mut self.credentials, id.to_owned(), state.owner_of(id));
            }
            Table::Issuers => {
                let name = text_of(key);
                set(&mut self.issuers, name.to_owned(), state.issuer(name).map(Arc::new));
            }
            Table::Accepted => {
                set(&mut self.accepted, key.to_vec(), state.read(table, key).map(Arc::new));
            }
            Table::Tokens => {
                let id = TokenId(id_of(key));
                self.set_token(id, state.token(id));
            }
            Table::LoginRevocations => {
                let id = id_of(key);
                set(&mut self.revoked_logins, id, state.login_revocations(id).map(Arc::new));
            }
            // An upgrade indexes bindings without changing them.
            Table::ScopeBindings => self.holders.follow_binding(state, &key[size_of::<Uuid>()..]),
            Table::Bindings => {
                self.holders.follow_binding(state, key);
                let subject = state::subject_of(key).expect(VALID_TABLE_KEY);
                let bindings = state.bindings_of(&subject);
                if Mutant::StaleRestriction.active()
                    && let Some(known) = self.bindings.get(&subject)
                    && known.iter().map(|old| &old.grant).eq(bindings.iter().map(|new| &new.grant))
                {
                    return;
                }
                set(&mut self.bindings, subject, Some(bindings).filter(|found| !found.is_empty()));
            }
            _ => {}
        }
    }
}

impl InstanceIndex {
    fn load(state: &State<'_>) -> Self {
        let mut instances = Self::default();
        for record in state.instances() {
            instances.names.insert_mut(record.name.clone(), record.id);
            instances.by_id.insert_mut(record.id, Arc::new(record));
        }
        instances
    }

    /// Reloads one modified or deleted record from `state`.
    fn follow(&mut self, state: &State<'_>, table: Table, key: &[u8]) {
        match table {
            Table::Instances => {
                let id = InstanceId(id_of(key));
                set(&mut self.by_id, id, state.instance(id).map(Arc::new));
            }
            Table::InstanceNames => {
                let name = text_of(key);
                set(&mut self.names, name.to_owned(), state.instance_named(name));
            }
            _ => {}
        }
    }
}

const VALID_TABLE_KEY: &str = "only the typed state writes keys of records";

fn id_of(key: &[u8]) -> Uuid {
    Uuid::from_slice(key).expect(VALID_TABLE_KEY)
}

fn text_of(key: &[u8]) -> &str {
    std::str::from_utf8(key).expect(VALID_TABLE_KEY)
}

fn set<K: Ord, V>(map: &mut PersistentMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert_mut(key, value),
        None => drop(map.remove_mut(&key)),
    }
}

/// An empty record store: the state of a node before its first log entry.
#[derive(Clone, Copy, Debug, Default)]
pub struct EmptyRecordStore;

impl RecordsRead for EmptyRecordStore {
    fn get(&self, _: Table, _: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn range(
        &self,
        _: Table,
        _: Bound<&[u8]>,
        _: Bound<&[u8]>,
        _: usize,
    ) -> Vec<crate::state::record_store::Record> {
        Vec::new()
    }
}
