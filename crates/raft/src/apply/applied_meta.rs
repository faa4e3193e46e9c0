//! Metadata stored with the state: the last applied log id, the membership and the state digest.

use crate::adapter::codec::OpenraftCodec;
use crate::adapter::types::{LogId, Membership, io_error};
use conclave_core::codec::canonical_hash::CanonicalHasher;
use conclave_core::codec::{self, Encodable};
use conclave_core::membership::{Member, actual};
use conclave_core::state::digest::{StateDigest, TouchedRecordKey};
use conclave_core::state::record_store::Records;
use conclave_storage::{ReadTxn, SnapshotFile};
use minicbor::{Decode, Encode};
use std::io;

/// Key of the `AppliedMeta` record in the state file.
pub(crate) const APPLIED: &str = "applied";

/// The last applied log id, membership and state digest, written in the same transaction as the records.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub(crate) struct AppliedMeta {
    #[cbor(n(0), with = "crate::adapter::codec::foreign")]
    pub(crate) last: Option<LogId>,
    #[cbor(n(1), with = "crate::adapter::codec::foreign")]
    pub(crate) membership: Membership,
    #[n(2)]
    pub(crate) digest: StateDigest,
}

impl Encodable for AppliedMeta {}

impl AppliedMeta {
    /// Index of the last applied entry.
    pub(crate) fn index(&self) -> Option<u64> {
        self.last.map(|id| id.index)
    }

    /// Copies the members into the state, where commands are checked against them.
    pub(crate) fn record_members(&mut self, records: &mut dyn Records) -> Vec<TouchedRecordKey> {
        actual::record(records, &mut self.digest, members_of(&self.membership))
    }
}

/// Returns the members with their present roles, by member ID.
pub(crate) fn members_of(stored: &Membership) -> Vec<Member> {
    let membership = stored.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    membership
        .nodes()
        .map(|(id, node)| Member { voter: voters.contains(id), ..node.clone() })
        .collect()
}

/// Hashes a membership. The hash is stored as a record, so that the state digest covers the membership.
pub(crate) fn membership_hash(membership: &Membership) -> [u8; 32] {
    let encoded = minicbor::to_vec(membership.form()).unwrap_or_default();
    CanonicalHasher::new("conclave membership v1").bytes(&encoded).finish()
}

/// Reads the applied metadata from the state file. Returns the default for an empty state.
pub(crate) fn read_applied(read: &ReadTxn) -> io::Result<AppliedMeta> {
    read.meta(APPLIED).map_or_else(|| Ok(AppliedMeta::default()), |b| decode_applied(&b))
}

/// Reads the applied metadata from a snapshot file. Returns the default for a snapshot of an empty state.
pub(super) fn snapshot_applied(file: &SnapshotFile) -> io::Result<AppliedMeta> {
    file.applied(APPLIED).map_or_else(|| Ok(AppliedMeta::default()), decode_applied)
}

fn decode_applied(bytes: &[u8]) -> io::Result<AppliedMeta> {
    codec::decode(bytes).map_err(io_error)
}
