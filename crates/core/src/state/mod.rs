//! The replicated state: tables of encoded records, and typed access to them.
//!
//! [`State`] reads and [`StateMut`] writes, which keeps the indexes and the `digest` current. Neither judges a change. A `view`
//! holds in memory what every request reads.

// Layer: records
pub mod digest;
pub mod record_store;

// Layer: state
mod access_documents;
mod approvals;
mod archived_approvals;
mod bindings;
mod bulk_requests;
pub mod changes;
mod credentials;
mod deleted_objects;
mod erasure;
mod holder_index;
pub(crate) mod key_users;
mod manifests;
pub mod objects;
pub(crate) mod overlay;
pub(crate) mod request_index;
pub(crate) mod requests;
mod table_keys;
mod usage_and_notifications;
pub mod validate;
pub mod view;
mod write;

// Layer of this file: state

pub use approvals::KeyApprovalIndexEntry;
pub use table_keys::{alias_of, key_id_of, version_key};
pub(crate) use table_keys::{binding_key, subject_of};

use crate::access::issuers::IssuerRecord;
use crate::access::login::LoginRevocations;
use crate::access::model::{PrincipalRecord, TokenRecord};
use crate::approvals::policy::ApprovalPolicy;
use crate::approvals::request_record::ApprovalRecord;
use crate::codec::{self, Encodable};
use crate::ids::{ApprovalId, ImportId, InstanceId, KeyId, PrincipalId, RingId, TokenId};
use crate::instances::model::{ImportParams, InstanceRecord, KeyStateCounts, RingRecord};
use crate::keys::certificates::CertificateChain;
use crate::keys::history::Tombstone;
use crate::keys::model::{KeyRecord, RegistrationRecord, VersionRecord};
use crate::keys::timers::HELD;
use crate::machine::model::MachineRecord;
use crate::membership::{ActualMembers, Member, MembersRecord};
use crate::restore::origin::ClusterOrigin;
use crate::restore::origin_record::OriginRecord;
use crate::seal::model::SealRecord;
use crate::time::EntryTime;
use record_store::{RecordsRead, Table};
use std::ops::Bound;
use table_keys::{instant_key, instant_of, name_key, numbered_key, pair_key, resource_key};
use uuid::Uuid;
pub use write::StateMut;

/// Key of the [`SealRecord`] in [`Table::Meta`].
pub const SEAL: &[u8] = b"seal";
/// Key of the [`MachineRecord`] in [`Table::Meta`].
pub const MACHINE: &[u8] = b"machine";

/// Key of the [`MembersRecord`] in [`Table::Meta`].
pub const MEMBERS: &[u8] = b"members";
/// Key in [`Table::Meta`] of the hash of the current Raft membership; see [`crate::machine::apply::note_membership`].
pub const MEMBERSHIP: &[u8] = b"membership";
/// Key of [`State::actual_members`] in [`Table::Meta`].
pub const ACTUAL_MEMBERS: &[u8] = b"actual members";
/// Key of the [`OriginRecord`] in [`Table::Meta`].
pub const ORIGIN: &[u8] = b"origin";

/// Typed read access to the replicated state.
pub struct State<'a>(pub &'a dyn RecordsRead);

/// An undecoded alias record. Decoding is lazy because a search needs only some of the entries.
pub struct AliasEntry {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl AliasEntry {
    /// The alias.
    pub fn name(&self) -> &str {
        self.key.get(16..).and_then(|name| std::str::from_utf8(name).ok()).unwrap_or_default()
    }

    /// Returns the id of the key that the alias refers to.
    pub fn key(&self) -> KeyId {
        decode_record(&self.value)
    }
}

impl State<'_> {
    /// Returns the seal record, or `None` if the cluster is not initialized.
    pub fn seal(&self) -> Option<SealRecord> {
        self.read(Table::Meta, SEAL)
    }

    /// Returns the state machine's cluster-wide counters and settings.
    pub fn machine(&self) -> MachineRecord {
        self.read(Table::Meta, MACHINE).unwrap_or_default()
    }

    /// Returns the desired membership and the nodes that are barred from joining.
    pub fn members(&self) -> MembersRecord {
        self.read(Table::Meta, MEMBERS).unwrap_or_default()
    }

    /// Returns Raft's members. `None` below [`crate::feature_levels::RECHECKS`], and in a state that Raft does not drive.
    pub fn actual_members(&self) -> Option<Vec<Member>> {
        self.read(Table::Meta, ACTUAL_MEMBERS).map(|ActualMembers(members)| members)
    }

    /// Returns how a recovery created this cluster. `None` if none did, or if that recovery ran with release 0.2.0 or older.
    pub fn origin(&self) -> Option<ClusterOrigin> {
        self.origin_record().map(|record| record.origin)
    }

    /// Returns the members of the cluster that [`Self::origin`] names, as they were at the recovery.
    pub fn former_members(&self) -> Vec<Member> {
        self.origin_record().map(|record| record.former_members).unwrap_or_default()
    }

    /// Returns the origin of the cluster, followed by those of its ancestors.
    pub fn ancestry(&self) -> Vec<ClusterOrigin> {
        self.origin_record().map(|record| record.ancestry()).unwrap_or_default()
    }

    /// Whether the cluster has never had a key, and was not recovered from another.
    pub fn is_empty(&self) -> bool {
        let is_empty =
            |table| self.0.range(table, Bound::Unbounded, Bound::Unbounded, 1).is_empty();
        is_empty(Table::Keys) && is_empty(Table::Tombstones) && self.origin().is_none()
    }

    pub(crate) fn origin_record(&self) -> Option<OriginRecord> {
        let record: OriginRecord = self.read(Table::Meta, ORIGIN)?;
        (record.lineage == self.machine().lineage).then_some(record)
    }

    /// Returns the key with this id.
    pub fn key(&self, id: KeyId) -> Option<KeyRecord> {
        self.read(Table::Keys, id.bytes())
    }

    /// At most `limit` keys with ids above `after`, ascending.
    pub fn keys(&self, after: Option<KeyId>, limit: usize) -> Vec<KeyRecord> {
        let from = after.as_ref().map_or(Bound::Unbounded, |id| Bound::Excluded(&id.bytes()[..]));
        self.page(Table::Keys, from, Bound::Unbounded, limit)
    }

    /// Returns the id of the key that has this alias in the instance.
    pub fn alias(&self, instance: InstanceId, alias: &str) -> Option<KeyId> {
        self.read(Table::Aliases, &name_key(instance, alias))
    }

    /// At most `limit` aliases of an instance, after `after`, ascending.
    pub fn aliases(
        &self,
        instance: InstanceId,
        after: &str,
        limit: usize,
    ) -> impl ExactSizeIterator<Item = AliasEntry> + use<> {
        let from = name_key(instance, after);
        // No alias contains the byte 0xff, so this bound is above all aliases of the instance.
        let to = [&instance.bytes()[..], &[0xff]].concat();
        let found =
            self.0.range(Table::Aliases, Bound::Excluded(&from), Bound::Excluded(&to), limit);
        found.into_iter().map(|(key, value)| AliasEntry { key, value })
    }

    /// At most `limit` ids of the keys of an instance, above `after`, ascending.
    pub fn keys_of(&self, instance: InstanceId, after: Option<KeyId>, limit: usize) -> Vec<KeyId> {
        self.in_group(Table::InstanceKeys, instance.bytes(), after, limit)
    }

    /// At most `limit` ids of the keys in a ring, above `after`, ascending.
    pub fn keys_in(&self, ring: RingId, after: Option<KeyId>, limit: usize) -> Vec<KeyId> {
        self.in_group(Table::RingKeys, ring.bytes(), after, limit)
    }

    fn in_group(
        &self,
        table: Table,
        group: &[u8; 16],
        after: Option<KeyId>,
        limit: usize,
    ) -> Vec<KeyId> {
        let from = pair_key(group, after.as_ref().map_or(&[0; 16], KeyId::bytes));
        let from = match after {
            Some(_) => Bound::Excluded(&from[..]),
            None => Bound::Included(&from[..]),
        };
        let to = pair_key(group, &[0xff; 16]);
        let found = self.0.range(table, from, Bound::Included(&to), limit);
        found.iter().filter_map(|(key, _)| key_id_of(key.get(16..)?)).collect()
    }

    /// Returns the instance with this id.
    pub fn instance(&self, id: InstanceId) -> Option<InstanceRecord> {
        self.read(Table::Instances, id.bytes())
    }

    /// Returns the id of the instance with this name.
    pub fn instance_named(&self, name: &str) -> Option<InstanceId> {
        self.read(Table::InstanceNames, name.as_bytes())
    }

    /// All instances, ascending by id.
    pub fn instances(&self) -> Vec<InstanceRecord> {
        let limit = crate::limits::INSTANCES as usize;
        self.page(Table::Instances, Bound::Unbounded, Bound::Unbounded, limit)
    }

    /// How many keys and versions an instance has in each state.
    pub fn counts(&self, id: InstanceId) -> KeyStateCounts {
        self.read(Table::InstanceCounts, id.bytes()).unwrap_or_default()
    }

    /// Returns the key ring with this id in the instance.
    pub fn ring(&self, instance: InstanceId, id: RingId) -> Option<RingRecord> {
        self.read(Table::Rings, &pair_key(instance.bytes(), id.bytes()))
    }

    /// Returns the id of the key ring with this name in the instance.
    pub fn ring_named(&self, instance: InstanceId, name: &str) -> Option<RingId> {
        self.read(Table::RingNames, &name_key(instance, name))
    }

    /// All key rings of an instance, ascending by id.
    pub fn rings(&self, instance: InstanceId) -> Vec<RingRecord> {
        let from = pair_key(instance.bytes(), &[0; 16]);
        let to = pair_key(instance.bytes(), &[0xff; 16]);
        let limit = crate::limits::RINGS_PER_INSTANCE as usize;
        self.page(Table::Rings, Bound::Included(&from), Bound::Included(&to), limit)
    }

    /// Returns the key import parameters with this id in the instance.
    pub fn import_params(&self, instance: InstanceId, id: ImportId) -> Option<ImportParams> {
        self.read(Table::ImportParams, &pair_key(instance.bytes(), id.bytes()))
    }

    /// Returns all key import parameters of an instance, oldest first.
    pub fn import_params_of(&self, instance: InstanceId) -> Vec<ImportParams> {
        let from = pair_key(instance.bytes(), &[0; 16]);
        let to = pair_key(instance.bytes(), &[0xff; 16]);
        let limit = crate::limits::IMPORT_PARAMS_PER_INSTANCE + crate::limits::SCOPED_IMPORT_PARAMS;
        self.page(Table::ImportParams, Bound::Included(&from), Bound::Included(&to), limit)
    }

    /// Returns the record that registers `resource` as protected by `key`.
    pub fn registration(&self, key: KeyId, resource: &str) -> Option<RegistrationRecord> {
        self.read(Table::Registrations, &resource_key(key, resource))
    }

    /// All registrations of a key, in order of their resources.
    pub fn registrations(&self, key: KeyId) -> Vec<RegistrationRecord> {
        let limit = crate::limits::REGISTRATIONS_PER_KEY;
        // The byte 0xff never occurs in UTF-8, so this bound is above all resource names.
        let to = [&key.bytes()[..], &[0xff]].concat();
        let (from, to) = (Bound::Included(&key.bytes()[..]), Bound::Excluded(&to[..]));
        self.page(Table::Registrations, from, to, limit)
    }

    /// Returns the table keys of about `limit` history and usage records of a purged key, oldest first in each table.
    pub(crate) fn history_and_usage_keys(&self, key: KeyId, limit: usize) -> Vec<(Table, Vec<u8>)> {
        let (from, to) = (numbered_key(key.bytes(), 0), numbered_key(key.bytes(), u64::MAX));
        let (from, to) = (Bound::Included(&from[..]), Bound::Included(&to[..]));
        let mut found = Vec::new();
        for table in [Table::History, Table::Usage] {
            let records = self.0.range(table, from, to, limit - found.len());
            found.extend(records.into_iter().map(|(place, _)| (table, place)));
        }
        found.extend(self.dropped_key_users(key, limit - found.len()));
        found
    }

    /// Returns the revoked logins of a credential; see [`crate::access::login::Login::revocations_id`].
    pub fn login_revocations(&self, id: Uuid) -> Option<LoginRevocations> {
        self.read(Table::LoginRevocations, id.as_bytes())
    }

    /// Returns the tombstone of a purged key or a deleted instance.
    pub fn tombstone(&self, id: Uuid) -> Option<Tombstone> {
        self.read(Table::Tombstones, id.as_bytes())
    }

    /// Returns the earliest deadline of any key timer, in milliseconds since the Unix epoch.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.due(Table::Deadlines, HELD - 1, 1).first().map(|(at_ms, _)| *at_ms)
    }

    /// Whether a `Tick` command at time `now` would have work to do.
    pub fn has_due(&self, now: EntryTime) -> bool {
        let is_due = |table, now_ms| !self.due(table, now_ms, 1).is_empty();
        is_due(Table::Deadlines, now.at_ms)
            || is_due(Table::TokenEnds, now.unscaled_ms)
            || is_due(Table::LoginRevocationEnds, now.unscaled_ms)
            || is_due(Table::MemoryEnds, now.unscaled_ms)
            || is_due(Table::ApprovalEnds, now.at_ms)
            || is_due(Table::Warnings, now.at_ms)
            || is_due(Table::BindingEnds, now.unscaled_ms)
            || !self.long_expired_grants(now.unscaled_ms, 1).is_empty()
            || self.machine().has_unplanned_warnings()
            || self.machine().sweeps_policies.is_some()
            || self.machine().releases_holds.is_some()
            || self.machine().version_limits_after.is_some()
            || self.machine().names_scanned_to.is_some()
            || (self.machine().is_opening_due(now.at_ms) && self.seal().is_some())
            || self.has_erasure_work()
            || self.has_closed(now.at_ms)
            || self.machine().held.is_some_and(|held| held.noted) != now.is_held()
    }

    fn has_closed(&self, now_ms: u64) -> bool {
        let any = self.machine().closing.unwrap_or_default() > 0;
        any && self.instances().iter().any(|instance| instance.is_over(now_ms))
    }

    /// Returns up to `limit` keys with a timer due by `now_ms`, with their deadlines, earliest first. A disabled
    /// key may be listed with its expiry, although that timer does not run.
    pub fn due_timers(&self, now_ms: u64, limit: usize) -> Vec<(u64, KeyId)> {
        keys(self.due(Table::Deadlines, now_ms, limit))
    }

    /// Returns up to `limit` keys whose timers are paused by a restore from backup.
    pub(crate) fn held_keys(&self, limit: usize) -> Vec<KeyId> {
        let from = instant_key(HELD, Uuid::nil());
        let found = self.0.range(Table::Deadlines, Bound::Included(&from), Bound::Unbounded, limit);
        found.iter().filter_map(|(key, _)| Some(KeyId(instant_of(key)?.1))).collect()
    }

    /// At most `limit` keys whose scheduled rotation is due by `now_ms`, the earliest first, with the
    /// due dates.
    pub fn due_rotations(&self, now_ms: u64, limit: usize) -> Vec<(u64, KeyId)> {
        keys(self.due(Table::Rotations, now_ms, limit))
    }

    /// Returns up to `limit` entries of a deadline table that are due by `now_ms`, earliest first.
    pub(crate) fn due(&self, table: Table, now_ms: u64, limit: usize) -> Vec<(u64, Uuid)> {
        let to = instant_key(now_ms, Uuid::max());
        let found = self.0.range(table, Bound::Unbounded, Bound::Included(&to), limit);
        found.iter().filter_map(|(key, _)| instant_of(key)).collect()
    }

    /// Whether a deadline table has this entry.
    pub(crate) fn has_instant(&self, table: Table, id: Uuid, at_ms: u64) -> bool {
        self.0.get(table, &instant_key(at_ms, id)).is_some()
    }

    /// A version of a key.
    pub fn version(&self, key: KeyId, version: u32) -> Option<VersionRecord> {
        self.read(Table::Versions, &version_key(key, version))
    }

    /// Returns the certificate chain of a key version.
    pub fn certificate_chain(&self, key: KeyId, version: u32) -> Option<CertificateChain> {
        self.read(Table::CertificateChains, &version_key(key, version))
    }

    /// All versions of a key, ascending.
    pub fn versions(&self, key: KeyId) -> Vec<VersionRecord> {
        self.versions_between(key, 0, u32::MAX)
    }

    /// The versions of a key from `first` to `last`, ascending. `first` must not be the higher number.
    pub fn versions_between(&self, key: KeyId, first: u32, last: u32) -> Vec<VersionRecord> {
        let (from, to) = (version_key(key, first), version_key(key, last));
        let limit = crate::limits::MAX_VERSIONS_PER_KEY as usize;
        self.page(Table::Versions, Bound::Included(&from), Bound::Included(&to), limit)
    }

    /// Returns the versions of a key up to `last`, ascending. For a few versions, point lookups beat a range scan.
    pub fn versions_to(&self, key: KeyId, last: u32) -> Vec<VersionRecord> {
        const FEW: u32 = 4;
        if last <= FEW {
            return (1..=last).filter_map(|version| self.version(key, version)).collect();
        }
        self.versions_between(key, 0, last)
    }

    /// Returns the principal with this id.
    pub fn principal(&self, id: PrincipalId) -> Option<PrincipalRecord> {
        self.read(Table::Principals, id.bytes())
    }

    /// At most `limit` principals with ids above `after`, ascending.
    pub fn principals(&self, after: Option<PrincipalId>, limit: usize) -> Vec<PrincipalRecord> {
        let from = after.as_ref().map_or(Bound::Unbounded, |id| Bound::Excluded(&id.bytes()[..]));
        self.page(Table::Principals, from, Bound::Unbounded, limit)
    }

    /// Returns the id of the principal with this name.
    pub fn principal_named(&self, name: &str) -> Option<PrincipalId> {
        self.read(Table::PrincipalNames, name.as_bytes())
    }

    /// Returns the principal that owns the credential with this id. For tokens, use [`State::token`].
    pub fn owner_of(&self, credential: &str) -> Option<PrincipalId> {
        self.read(Table::CertificateNames, credential.as_bytes())
    }

    /// Returns the JWT issuer with this name, unless it was removed.
    pub fn issuer(&self, name: &str) -> Option<IssuerRecord> {
        self.issuer_including_removed(name).filter(|issuer| !issuer.removed)
    }

    /// Returns the JWT issuer with this name, even if it was removed.
    pub(crate) fn issuer_including_removed(&self, name: &str) -> Option<IssuerRecord> {
        self.read(Table::Issuers, name.as_bytes())
    }

    /// All issuers, in order of their names.
    pub fn issuers(&self) -> Vec<IssuerRecord> {
        let ever = self.page(Table::Issuers, Bound::Unbounded, Bound::Unbounded, usize::MAX);
        ever.into_iter().filter(|issuer: &IssuerRecord| !issuer.removed).collect()
    }

    /// Returns the token with this id.
    pub fn token(&self, id: TokenId) -> Option<TokenRecord> {
        self.read(Table::Tokens, id.bytes())
    }

    /// At most `limit` tokens with ids above `after`, ascending.
    pub fn tokens(&self, after: Option<TokenId>, limit: usize) -> Vec<TokenRecord> {
        let from = after.as_ref().map_or(Bound::Unbounded, |id| Bound::Excluded(&id.bytes()[..]));
        self.page(Table::Tokens, from, Bound::Unbounded, limit)
    }

    /// Returns the cluster-wide approval policy.
    pub fn approval_policy(&self) -> Option<ApprovalPolicy> {
        self.machine().approvals
    }

    /// Returns the approval request with this id.
    pub fn approval(&self, id: ApprovalId) -> Option<ApprovalRecord> {
        self.read(Table::Approvals, id.bytes())
    }

    /// Returns up to `limit` approval requests with ids above `after`, oldest first.
    pub fn approvals(&self, after: Option<ApprovalId>, limit: usize) -> Vec<ApprovalRecord> {
        let from = after.as_ref().map_or(Bound::Unbounded, |id| Bound::Excluded(&id.bytes()[..]));
        self.page(Table::Approvals, from, Bound::Unbounded, limit)
    }

    /// Returns the approval requests of a principal that are not archived, oldest first.
    pub fn approvals_of(&self, principal: PrincipalId) -> Vec<ApprovalRecord> {
        let (from, to) =
            (pair_key(principal.bytes(), &[0; 16]), pair_key(principal.bytes(), &[0xff; 16]));
        let limit = crate::limits::APPROVALS_PER_PRINCIPAL;
        let (from, to) = (Bound::Included(&from[..]), Bound::Included(&to[..]));
        let found = self.0.range(Table::ApprovalsOf, from, to, limit);
        let id = |key: &[u8]| Some(ApprovalId(Uuid::from_slice(key.get(16..)?).ok()?));
        found.iter().filter_map(|(key, _)| self.approval(id(key)?)).collect()
    }

    /// Returns up to `limit` records that follow `cursor` in a table of `T`, and the next cursor. The cursor is empty at both ends.
    pub fn page_after<T: Encodable>(
        &self,
        table: Table,
        cursor: &[u8],
        limit: usize,
    ) -> (Vec<T>, Vec<u8>) {
        let from = if cursor.is_empty() { Bound::Unbounded } else { Bound::Excluded(cursor) };
        let page = self.0.range(table, from, Bound::Unbounded, limit);
        let next = page.last().filter(|_| page.len() == limit).map(|(key, _)| key.clone());

        (page.iter().map(|(_, bytes)| decode_record(bytes)).collect(), next.unwrap_or_default())
    }

    pub(crate) fn read<T: Encodable>(&self, table: Table, key: &[u8]) -> Option<T> {
        self.0.get(table, key).map(|bytes| decode_record(&bytes))
    }

    fn page<T: Encodable>(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<T> {
        let page = self.0.range(table, from, to, limit);
        page.into_iter().map(|(_, bytes)| decode_record(&bytes)).collect()
    }
}

fn requester_index_key(record: &ApprovalRecord) -> [u8; 32] {
    pair_key(record.requested_by.bytes(), record.id.bytes())
}

/// Decodes a record that this code wrote.
pub(crate) fn decode_record<T: Encodable>(bytes: &[u8]) -> T {
    codec::decode(bytes).expect("storage checks every record, and only this code writes them")
}

fn keys(due: Vec<(u64, Uuid)>) -> Vec<(u64, KeyId)> {
    due.into_iter().map(|(at_ms, id)| (at_ms, KeyId(id))).collect()
}
