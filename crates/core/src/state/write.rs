//! Typed writes to the records of the replicated state.

use super::record_store::{Records, Table};
use super::table_keys::{instant_key, name_key, pair_key, resource_key, version_key};
use super::{MACHINE, MEMBERS, ORIGIN, SEAL, State, requester_index_key};
use crate::access::issuers::IssuerRecord;
use crate::access::model::{PrincipalRecord, TokenRecord};
use crate::approvals::request_record::ApprovalRecord;
use crate::codec::{self, Encodable};
use crate::ids::{ImportId, InstanceId, KeyId, TokenId};
use crate::instances::model::{ImportParams, InstanceRecord, KeyStateCounts, RingRecord};
use crate::keys::certificates::CertificateChain;
use crate::keys::history::Tombstone;
use crate::keys::model::{RegistrationRecord, VersionRecord};
use crate::machine::model::MachineRecord;
use crate::membership::MembersRecord;
use crate::restore::origin_record::OriginRecord;
use crate::seal::model::SealRecord;
use uuid::Uuid;

/// Typed write access to the replicated state.
pub struct StateMut<'a>(pub &'a mut dyn Records);

impl StateMut<'_> {
    /// Returns read access to the same records.
    pub fn read(&self) -> State<'_> {
        State(&*self.0)
    }

    /// Writes the seal.
    pub fn put_seal(&mut self, seal: &SealRecord) {
        self.put(Table::Meta, SEAL, seal);
    }

    /// Writes the state machine's cluster-wide counters and settings.
    pub fn put_machine(&mut self, machine: &MachineRecord) {
        self.put(Table::Meta, MACHINE, machine);
    }

    /// Writes the desired membership.
    pub fn put_members(&mut self, members: &MembersRecord) {
        self.put(Table::Meta, MEMBERS, members);
    }

    /// Writes the cluster's origin.
    pub fn put_origin(&mut self, origin: &OriginRecord) {
        self.put(Table::Meta, ORIGIN, origin);
    }

    /// Writes an alias.
    pub fn put_alias(&mut self, instance: InstanceId, alias: &str, key: KeyId) {
        self.put(Table::Aliases, &name_key(instance, alias), &key);
    }

    /// Frees an alias.
    pub fn delete_alias(&mut self, instance: InstanceId, alias: &str) {
        self.0.delete(Table::Aliases, &name_key(instance, alias));
    }

    /// Writes an instance with its name.
    pub fn put_instance(&mut self, instance: &InstanceRecord) {
        self.put(Table::Instances, instance.id.bytes(), instance);
        self.put(Table::InstanceNames, instance.name.as_bytes(), &instance.id);
    }

    /// Frees the name that an instance had.
    pub(crate) fn delete_instance_name(&mut self, name: &str) {
        self.0.delete(Table::InstanceNames, name.as_bytes());
    }

    /// Removes an instance with its name and counts.
    pub fn delete_instance(&mut self, instance: &InstanceRecord) {
        self.0.delete(Table::Instances, instance.id.bytes());
        self.delete_instance_name(&instance.name);
        self.0.delete(Table::InstanceCounts, instance.id.bytes());
    }

    /// Writes how many keys and versions an instance has in each state.
    pub fn put_counts(&mut self, instance: InstanceId, counts: &KeyStateCounts) {
        self.put(Table::InstanceCounts, instance.bytes(), counts);
    }

    /// Writes a key ring with its name.
    pub fn put_ring(&mut self, ring: &RingRecord) {
        self.put(Table::Rings, &pair_key(ring.instance.bytes(), ring.id.bytes()), ring);
        self.put(Table::RingNames, &name_key(ring.instance, &ring.name), &ring.id);
    }

    /// Removes a key ring with its name.
    pub fn delete_ring(&mut self, ring: &RingRecord) {
        self.0.delete(Table::Rings, &pair_key(ring.instance.bytes(), ring.id.bytes()));
        self.0.delete(Table::RingNames, &name_key(ring.instance, &ring.name));
    }

    /// Writes key import parameters.
    pub fn put_import_params(&mut self, instance: InstanceId, params: &ImportParams) {
        let place = pair_key(instance.bytes(), params.id.bytes());
        self.put(Table::ImportParams, &place, params);
    }

    /// Removes key import parameters.
    pub fn delete_import_params(&mut self, instance: InstanceId, id: ImportId) {
        self.0.delete(Table::ImportParams, &pair_key(instance.bytes(), id.bytes()));
    }

    /// Writes a registration.
    pub fn put_registration(&mut self, key: KeyId, registration: &RegistrationRecord) {
        let place = resource_key(key, &registration.resource);
        self.put(Table::Registrations, &place, registration);
    }

    /// Removes a registration.
    pub fn delete_registration(&mut self, key: KeyId, resource: &str) {
        self.0.delete(Table::Registrations, &resource_key(key, resource));
    }

    /// Writes the tombstone of a purged key or a deleted instance.
    pub fn put_tombstone(&mut self, id: Uuid, tombstone: &Tombstone) {
        self.put(Table::Tombstones, id.as_bytes(), tombstone);
    }

    /// Moves `id` from deadline `before` to deadline `after` in a deadline table. `None` means no entry.
    pub(crate) fn move_instant(
        &mut self,
        table: Table,
        id: Uuid,
        before: Option<u64>,
        after: Option<u64>,
    ) {
        if before == after {
            return;
        }
        if let Some(at_ms) = before {
            self.0.delete(table, &instant_key(at_ms, id));
        }
        if let Some(at_ms) = after {
            self.0.put(table, &instant_key(at_ms, id), Vec::new());
        }
    }

    /// Removes a version of a key.
    pub(crate) fn delete_version(&mut self, key: KeyId, version: &VersionRecord) {
        self.0.delete(Table::Versions, &version_key(key, version.version));
        if version.certificate.is_some() {
            self.set_certificate_chain(key, version.version, None);
        }
    }

    /// Writes or removes the certificate chain of a key version.
    pub(crate) fn set_certificate_chain(
        &mut self,
        key: KeyId,
        version: u32,
        chain: Option<&CertificateChain>,
    ) {
        let place = version_key(key, version);
        match chain {
            Some(chain) => self.put(Table::CertificateChains, &place, chain),
            None => self.0.delete(Table::CertificateChains, &place),
        }
    }

    /// Adds a key to, or removes it from, the key index of an instance or key ring (`group`).
    pub(crate) fn set_member(&mut self, table: Table, group: &[u8; 16], key: KeyId, member: bool) {
        let place = pair_key(group, key.bytes());
        match member {
            true => self.0.insert(table, &place, Vec::new()),
            false => self.0.delete(table, &place),
        }
    }

    /// Writes a version of a key.
    pub fn put_version(&mut self, key: KeyId, version: &VersionRecord) {
        self.put(Table::Versions, &version_key(key, version.version), version);
    }

    /// Writes a principal with its name and credentials.
    pub fn put_principal(&mut self, principal: &PrincipalRecord) {
        self.put(Table::Principals, principal.id.bytes(), principal);
        self.put(Table::PrincipalNames, principal.name.as_bytes(), &principal.id);
        for credential in principal.credentials() {
            self.put(Table::CertificateNames, credential.id().as_bytes(), &principal.id);
        }
    }

    /// Removes the mapping from a credential to its principal, and its last use.
    pub(crate) fn delete_credential(&mut self, id: &str) {
        self.0.delete(Table::CertificateNames, id.as_bytes());
        self.0.delete(Table::CredentialUses, id.as_bytes());
    }

    /// Writes an issuer.
    pub fn put_issuer(&mut self, issuer: &IssuerRecord) {
        self.put(Table::Issuers, issuer.name.as_bytes(), issuer);
    }

    /// Removes a principal with its name and credentials.
    pub fn delete_principal(&mut self, principal: &PrincipalRecord) {
        self.0.delete(Table::Principals, principal.id.bytes());
        self.0.delete(Table::PrincipalNames, principal.name.as_bytes());
        for credential in principal.credentials() {
            self.delete_credential(&credential.id());
        }
    }

    /// Writes a token and updates its entry in the expiry index.
    pub fn put_token(&mut self, token: &TokenRecord) {
        self.move_token(token.id, token.next_ms());
        self.put(Table::Tokens, token.id.bytes(), token);
    }

    /// Removes a token.
    pub fn delete_token(&mut self, token: TokenId) {
        self.move_token(token, None);
        self.0.delete(Table::Tokens, token.bytes());
        self.0.delete(Table::CredentialUses, token.to_string().as_bytes());
    }

    fn move_token(&mut self, token: TokenId, after: Option<u64>) {
        let before = self.read().token(token).and_then(|token| token.next_ms());
        self.move_instant(Table::TokenEnds, token.0, before, after);
    }

    /// Writes an approval request and updates the indexes by deadline and by requester.
    pub fn put_approval(&mut self, record: &ApprovalRecord) {
        self.move_approval(record, Some(record.next_ms()));
        self.put(Table::Approvals, record.id.bytes(), record);
        if record.archived.is_none() {
            self.0.put(Table::ApprovalsOf, &requester_index_key(record), Vec::new());
        }
        self.index_bulk_request(record);
        if record.state.is_over() {
            self.delete_secret_parts(record);
        }
    }

    /// Removes an approval request and its index entries.
    pub fn delete_approval(&mut self, record: &ApprovalRecord) {
        self.move_approval(record, None);
        self.0.delete(Table::Approvals, record.id.bytes());
        match record.archived {
            Some(_) => self.unindex_archived_approval(record),
            None => self.0.delete(Table::ApprovalsOf, &requester_index_key(record)),
        }
        self.delete_bulk_request(record);
        self.delete_secret_parts(record);
    }

    fn move_approval(&mut self, record: &ApprovalRecord, after: Option<u64>) {
        let before = self.read().approval(record.id).map(|before| before.next_ms());
        self.move_instant(Table::ApprovalEnds, record.id.0, before, after);
    }

    pub(crate) fn put<T: Encodable>(&mut self, table: Table, key: &[u8], value: &T) {
        self.0.put(table, key, codec::encode(value));
    }

    /// Writes a new record. The caller guarantees that `key` is not in the table yet.
    pub(crate) fn insert<T: Encodable>(&mut self, table: Table, key: &[u8], value: &T) {
        self.0.insert(table, key, codec::encode(value));
    }
}
