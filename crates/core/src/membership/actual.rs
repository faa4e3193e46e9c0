//! The state's copy of Raft's membership, against which commands are checked.

use super::{ActualMembers, Member};
use crate::codec;
use crate::feature_levels;
use crate::state::digest::{DigestTrackingRecords, StateDigest, TouchedRecordKey};
use crate::state::record_store::{Records, Table};
use crate::state::{ACTUAL_MEMBERS, State};

/// Stores the members if the feature level allows it. Every replica calls this when they or the level have changed.
pub fn record(
    records: &mut dyn Records,
    digest: &mut StateDigest,
    members: Vec<Member>,
) -> Vec<TouchedRecordKey> {
    let mut touched = Vec::new();
    if !members.is_empty() && State(&*records).machine().feature_level() >= feature_levels::RECHECKS
    {
        let value = codec::encode(&ActualMembers(members));
        DigestTrackingRecords::new(records, digest, &mut touched).put(
            Table::Meta,
            ACTUAL_MEMBERS,
            value,
        );
    }
    touched
}
