//! Each command key signs its successor, so that the key in an older backup can verify a newer off-site ledger.

use super::command_signing_key::is_signed;
use super::model::SealRecord;
use minicbor::{Decode, Encode};

/// The number of endorsements that the state keeps. Only a backup that is older than so many rotations needs more.
pub const MAX_ENDORSEMENTS: usize = 32;

/// A command key, signed by the one that it has replaced.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Endorsement {
    /// The new public key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: [u8; 32],
    /// The previous key's signature of [`Endorsement::message`].
    #[cbor(n(1), with = "minicbor::bytes")]
    pub signature: [u8; 64],
}

impl Endorsement {
    /// Returns the bytes with whose signature a command key names `key` as its successor.
    pub fn message(key: &[u8; 32]) -> Vec<u8> {
        [&b"conclave next command key v1\n"[..], key].concat()
    }
}

/// Returns the last key to which `endorsements`, oldest first, lead from `trusted`.
pub fn newest_key(trusted: [u8; 32], endorsements: &[Endorsement]) -> [u8; 32] {
    endorsements.iter().fold(trusted, |current, next| {
        let is_successor = is_signed(&current, &Endorsement::message(&next.key), &next.signature);
        if is_successor { next.key } else { current }
    })
}

/// Stores an endorsement without verifying it. Readers do that, and a wrong one must not block a rekey.
pub(super) fn record(seal: &mut SealRecord, endorsement: Endorsement) {
    let endorsements = seal.endorsements.get_or_insert_default();
    endorsements.push(endorsement);

    let excess = endorsements.len().saturating_sub(MAX_ENDORSEMENTS);
    endorsements.drain(..excess);
}
