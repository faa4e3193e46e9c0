//! The state machine's storage interface: named tables of byte records.
//!
//! `core` does not know where records are stored. `storage` implements these traits over a redb write transaction,
//! tests over a `BTreeMap`. The methods cannot fail: a backend that cannot read or write terminates the process
//! (invariant 5), because a diverging replica is worse than a stopped one.

use super::digest::StateDigest;
use std::collections::BTreeMap;
use std::ops::Bound;

crate::named_enum::named_enum! {
    /// A named table of the replicated state. The number is part of each record's digest contribution
    /// and of the snapshot format, so numbers are never reused.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[repr(u8)]
    pub enum Table;
    /// The name of the table in the state file.
    pub const fn name;

    /// Single records: seal, cluster, audit head, counters. Keys are short ASCII names.
    Meta = 0 => "meta",
    /// Key id (16 bytes) -> key record.
    Keys = 1 => "keys",
    /// Key id (16 bytes), version (u32 big endian) -> version record with wrapped material.
    Versions = 2 => "versions",
    /// Instance id (16 bytes), alias (UTF-8) -> key id.
    Aliases = 3 => "aliases",
    /// Principal id (16 bytes) -> principal record.
    Principals = 4 => "principals",
    /// Principal name (UTF-8) -> principal id.
    PrincipalNames = 5 => "principal_names",
    /// Id of a credential other than a token (UTF-8) -> principal id.
    CertificateNames = 6 => "certificate_names",
    /// Token id (16 bytes) -> token record (hash, expiry; never the token).
    Tokens = 7 => "tokens",
    /// Subject, scope, role and source -> role binding record.
    Bindings = 8 => "bindings",
    /// Principal id (16 bytes), request id (16 bytes) -> idempotency record.
    Requests = 9 => "requests",
    /// Principal id (16 bytes), log index (u64 big endian) -> request id, to evict the oldest first.
    RequestOrder = 10 => "request_order",
    /// Audit sequence number (u64 big endian) -> audit record from before the first one in `Changes`.
    Audit = 11 => "audit",
    /// Instance id (16 bytes) -> instance record.
    Instances = 12 => "instances",
    /// Instance name (UTF-8) -> instance id.
    InstanceNames = 13 => "instance_names",
    /// Instance id (16 bytes) -> how many keys it has in each state.
    InstanceCounts = 14 => "instance_counts",
    /// Instance id (16 bytes), ring id (16 bytes) -> key ring record.
    Rings = 15 => "rings",
    /// Instance id (16 bytes), ring name (UTF-8) -> ring id.
    RingNames = 16 => "ring_names",
    /// Instance id (16 bytes), key id (16 bytes) -> nothing.
    InstanceKeys = 17 => "instance_keys",
    /// Ring id (16 bytes), key id (16 bytes) -> nothing.
    RingKeys = 18 => "ring_keys",
    /// Key id (16 bytes), resource (UTF-8) -> registration record.
    Registrations = 19 => "registrations",
    /// Key id (16 bytes), number (u64 big endian) -> history entry that is not part of a record in `Changes`.
    History = 20 => "history",
    /// Key or instance id (16 bytes) -> tombstone. Ids are never reused.
    Tombstones = 21 => "tombstones",
    /// Instant in ms (u64 big endian), key id (16 bytes) -> nothing: when the next timer of a key runs.
    Deadlines = 22 => "deadlines",
    /// Due date in ms (u64 big endian), key id (16 bytes) -> nothing: scheduled rotations.
    Rotations = 23 => "rotations",
    /// Event number (u64 big endian) -> event that is not part of a record in `Changes`.
    Events = 24 => "events",
    /// Principal id (16 bytes) -> the count and age of the principal's idempotency records.
    Memories = 25 => "memories",
    /// Time in ms (u64 big endian), principal id (16 bytes) -> nothing: when idempotency records expire.
    MemoryEnds = 26 => "memory_ends",
    /// Time in ms (u64 big endian), token id (16 bytes) -> nothing: when a token expires or is deleted.
    TokenEnds = 27 => "token_ends",
    /// Approval id (16 bytes) -> approval request.
    Approvals = 28 => "approvals",
    /// Principal id (16 bytes), approval id (16 bytes) -> nothing: approval requests by requester.
    ApprovalsOf = 29 => "approvals_of",
    /// Time in ms (u64 big endian), approval id (16 bytes) -> nothing: when a request expires or is deleted.
    ApprovalEnds = 30 => "approval_ends",
    /// Name of an issuer (UTF-8) -> issuer record.
    Issuers = 31 => "issuers",
    /// Instance id (16 bytes), import id (16 bytes) -> key import parameters.
    ImportParams = 32 => "import_params",
    /// Key id (16 bytes), day and version (u32 big endian each) -> how the version was used on that day.
    Usage = 33 => "usage",
    /// Key id (16 bytes) -> the time of the key's last use, and counts of the data keys that it generated.
    LastUses = 34 => "last_uses",
    /// Time in ms (u64 big endian), key id (16 bytes) -> nothing: when a key's expiry warning is due.
    Warnings = 35 => "warnings",
    /// Name of a subscription (UTF-8), and if that key was taken a zero byte and its id -> subscription record.
    Subscriptions = 36 => "subscriptions",
    /// Recipient id (16 bytes) -> the recipient's position in the event queue.
    Deliveries = 37 => "deliveries",
    /// Instance id (16 bytes), class of the policy (4), log index at which it was set (u64 big endian), key id
    /// (16 bytes) -> the key's approval policy.
    KeyPolicies = 38 => "key_policies",
    /// Instance or key id (16 bytes), principal id (16 bytes) -> the principal's accepted entitlements.
    Accepted = 39 => "accepted",
    /// Id of an instance, key ring or key (16 bytes), then the key of a role binding on it -> the binding's instance and
    /// grant. Instance id alone -> the number of role bindings in the instance.
    ScopeBindings = 40 => "scope_bindings",
    /// Instant in ms (u64 big endian), id of a removed instance, key ring or key (16 bytes) -> nothing: when its role
    /// bindings are removed.
    BindingEnds = 41 => "binding_ends",
    /// Erasure number (u64 big endian) -> erasure record. Holds only the newest ones.
    Erasures = 42 => "erasures",
    /// Member id and the last log index that the receipt covers (u64 big endian each) -> erasure receipt.
    ErasureReceipts = 43 => "erasure_receipts",
    /// Audit sequence number (u64 big endian) -> change record. A queue.
    Changes = 44 => "changes",
    /// Sequence number of its last record (u64 big endian) -> closed segment of `Changes`.
    ChangeSegments = 45 => "change_segments",
    /// Principal id (16 bytes), request id (16 bytes) -> idempotency record. One queue per principal.
    OrderedRequests = 46 => "ordered_requests",
    /// Principal id (16 bytes), its highest request id (16 bytes) -> closed segment of `OrderedRequests`.
    RequestSegments = 47 => "request_segments",
    /// Expiry of import parameters in ms (u64 big endian), fingerprint (16 bytes) -> the first import of those bytes.
    ImportFingerprints = 48 => "import_fingerprints",
    /// Hash of a principal and a credential (16 bytes) -> the revoked logins of that credential.
    LoginRevocations = 49 => "login_revocations",
    /// Time in ms (u64 big endian), key in `LoginRevocations` (16 bytes) -> nothing: when that record is deleted.
    LoginRevocationEnds = 50 => "login_revocation_ends",
    /// Id of a token or another credential (UTF-8) -> the time of its last use.
    CredentialUses = 51 => "credential_uses",
    /// Instance id (16 bytes), kind (1), key id and document id (16 bytes each) -> grant or access policy.
    AccessDocuments = 52 => "access_documents",
    /// Time in ms (u64 big endian), then the key of a role binding -> nothing: when the binding expires.
    BindingExpiries = 53 => "binding_expiries",
    /// Key id (16 bytes), version (u32 big endian) -> the certificate chain of that version.
    CertificateChains = 54 => "certificate_chains",
    /// Ring id, hash of an attribute, inverted key id (16 bytes each) -> nothing: the objects with that attribute.
    ObjectAttributes = 55 => "object_attributes",
    /// Approval id (16 bytes) -> the list of keys of a bulk request.
    BulkKeys = 56 => "bulk_keys",
    /// Approval id (16 bytes) -> nothing: the approved bulk requests that have keys left.
    BulkQueue = 57 => "bulk_queue",
    /// Principal id (16 bytes), whether others reviewed the request (1), approval id (16) -> nothing. The principal id
    /// alone -> how many requests those count as.
    ArchivedApprovals = 58 => "archived_approvals",
    /// Instance id, key id (16 bytes each) -> nothing: the visible objects that have a duplicate name.
    DuplicateNames = 59 => "duplicate_names",
    /// Key id, or instance id for the keys that were too many (16 bytes), day (u32 big endian), principal id (16 bytes) ->
    /// how that principal used the key on that day.
    KeyUsers = 60 => "key_users",
    /// Day (u32 big endian), instance id, principal id, first part of the key in `KeyUsers` (16 bytes each) -> nothing.
    /// Without the last part -> how many counts these have.
    KeyUsersByDay = 61 => "key_users_by_day",
    /// Approval id (16 bytes), position (u32 big endian) -> a part of a waiting manifest that has a wrapped secret.
    SecretParts = 62 => "secret_parts",
    /// Owner, hash (16 bytes each) -> the mark of revoked access or of a key's name. The owner alone -> how many it has.
    Marks = 63 => "marks",
}

impl Table {
    /// The table with this number, if there is one.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number)).copied()
    }

    /// The number that identifies the table in digests and snapshots.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// If this table holds queues, returns the prefix that `key` shares with all keys of its queue.
    ///
    /// A record leaves a queue only together with all lower keys of that queue, and none of them is written again.
    pub fn queue_of(self, key: &[u8]) -> Option<&[u8]> {
        match self {
            Self::Changes => Some(&[]),
            Self::OrderedRequests => key.get(..16),
            _ => None,
        }
    }
}

/// A record as it is stored: key and value bytes.
pub type Record = (Vec<u8>, Vec<u8>);

/// Read access to the records of one consistent state.
pub trait RecordsRead {
    /// The value under `key`, or `None`.
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>>;

    /// At most `limit` records with keys inside the bounds, in ascending order of their keys.
    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record>;
}

/// Read and write access: what [`crate::machine::apply`] works on.
pub trait Records: RecordsRead {
    /// Stores `value` under `key`, replacing what was there.
    fn put(&mut self, table: Table, key: &[u8], value: Vec<u8>);

    /// Stores `value` under `key`, which the caller guarantees to be absent, so no lookup is needed.
    fn insert(&mut self, table: Table, key: &[u8], value: Vec<u8>) {
        self.put(table, key, value);
    }

    /// Removes the record under `key`; nothing happens if there is none.
    fn delete(&mut self, table: Table, key: &[u8]);

    /// Stores `new` under `key`, or removes the record if it is `None`. Returns the value that was there.
    fn replace(&mut self, table: Table, key: &[u8], new: Option<Vec<u8>>) -> Option<Vec<u8>> {
        let old = self.get(table, key);
        match new {
            Some(value) => self.put(table, key, value),
            None => self.delete(table, key),
        }
        old
    }

    /// Inserts a record into a queue, and adds it to the digest of its segment.
    fn append(&mut self, table: Table, key: &[u8], value: Vec<u8>, segment: &mut StateDigest) {
        segment.add(table, key, &value);
        self.insert(table, key, value);
    }

    /// Removes the records of a queue up to and including the key `last`. `segment` must be their digest, so that they
    /// need not be read.
    fn drop_segment(&mut self, table: Table, last: &[u8], segment: StateDigest) {
        let from = Bound::Included(table.queue_of(last).unwrap_or(last));
        let mut found = StateDigest::default();
        for (key, value) in self.range(table, from, Bound::Included(last), usize::MAX) {
            found.add(table, &key, &value);
            self.delete(table, &key);
        }
        debug_assert_eq!(found, segment, "{table:?} up to {last:02x?}");
    }
}

/// Records in memory, for tests and for replaying a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryRecords {
    tables: BTreeMap<(Table, Vec<u8>), Vec<u8>>,
}

impl MemoryRecords {
    /// All records in the order of a snapshot.
    pub fn iter(&self) -> impl Iterator<Item = (Table, &[u8], &[u8])> {
        self.tables.iter().map(|((table, key), value)| (*table, key.as_slice(), value.as_slice()))
    }
}

impl RecordsRead for MemoryRecords {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(&(table, key.to_vec())).cloned()
    }

    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        let inside = |key: &[u8]| match to {
            Bound::Included(end) => key <= end,
            Bound::Excluded(end) => key < end,
            Bound::Unbounded => true,
        };
        let start = match from {
            Bound::Included(key) => Bound::Included((table, key.to_vec())),
            Bound::Excluded(key) => Bound::Excluded((table, key.to_vec())),
            Bound::Unbounded => Bound::Included((table, Vec::new())),
        };
        self.tables
            .range((start, Bound::Unbounded))
            .take_while(|((t, key), _)| *t == table && inside(key))
            .take(limit)
            .map(|((_, key), value)| (key.clone(), value.clone()))
            .collect()
    }
}

impl Records for MemoryRecords {
    fn put(&mut self, table: Table, key: &[u8], value: Vec<u8>) {
        self.tables.insert((table, key.to_vec()), value);
    }

    fn delete(&mut self, table: Table, key: &[u8]) {
        self.tables.remove(&(table, key.to_vec()));
    }
}
