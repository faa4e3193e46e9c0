//! The stored parts of a bulk request.

use crate::access::roles::Action;
use crate::codec::Encodable;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::KeyId;
use crate::machine::command_name::CommandName;
use crate::machine::outcome::Refusal;
use conclave_formats::Reason;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;

/// What a bulk request does to each of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum BulkAction {
    /// Enables the key.
    #[n(0)]
    Enable,
    /// Disables the key.
    #[n(1)]
    Disable,
    /// Rotates the key, with generated material.
    #[n(2)]
    Rotate,
}

impl BulkAction {
    /// All bulk actions.
    pub const ALL: [Self; 3] = [Self::Enable, Self::Disable, Self::Rotate];

    /// The action that roles must permit and that policies cover.
    pub fn action(self) -> Action {
        match self {
            Self::Enable => Action::EnableKey,
            Self::Disable => Action::DisableKey,
            Self::Rotate => Action::RotateKey,
        }
    }

    /// The name of the command that does the same to one key.
    pub fn single_command(self) -> CommandName {
        match self {
            Self::Enable => CommandName::EnableKey,
            Self::Disable => CommandName::DisableKey,
            Self::Rotate => CommandName::RotateKey,
        }
    }

    /// The verb in descriptions and in the API.
    pub fn verb(self) -> &'static str {
        match self {
            Self::Enable => "enable",
            Self::Disable => "disable",
            Self::Rotate => "rotate",
        }
    }
}

/// The keys of a bulk command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyList {
    /// The list itself, as a node proposes it.
    #[n(0)]
    Ids(#[n(0)] Vec<KeyId>),
    /// The list as the request stores it and approvers sign it.
    #[n(1)]
    Digest(#[n(0)] KeyListDigest),
}

impl KeyList {
    /// The digest of the list, in either form.
    pub fn digest(&self) -> KeyListDigest {
        match self {
            Self::Ids(keys) => KeyListDigest::of(keys),
            Self::Digest(digest) => *digest,
        }
    }

    /// A digest that is proposed without its list names no key.
    pub(super) fn ids(&self) -> &[KeyId] {
        match self {
            Self::Ids(keys) => keys,
            Self::Digest(_) => &[],
        }
    }
}

/// Identifies an ordered list of key IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyListDigest {
    /// The number of keys.
    #[n(0)]
    pub count: u32,
    /// The hash of their IDs.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub hash: [u8; 32],
}

impl KeyListDigest {
    /// Computes the digest of `keys`.
    pub fn of(keys: &[KeyId]) -> Self {
        let ids: Vec<u8> = keys.iter().flat_map(|key| *key.bytes()).collect();
        let hash = CanonicalHasher::new("conclave key list v1").bytes(&ids).finish();
        Self { count: u32::try_from(keys.len()).unwrap_or(u32::MAX), hash }
    }
}

/// How far the cluster has got in the list of a bulk request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct BulkProgress {
    /// The number of keys that were changed.
    #[n(0)]
    pub changed: u32,
    /// The number of keys that were skipped.
    #[n(1)]
    pub skipped: u32,
}

impl BulkProgress {
    /// The position of the next key in the list.
    pub fn position(self) -> u32 {
        self.changed.saturating_add(self.skipped)
    }
}

/// The list of a bulk request. It has no names, labels or material, so a purge leaves nothing in it to erase.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BulkKeysRecord {
    /// The keys, in the order in which they are changed.
    #[n(0)]
    pub keys: Vec<KeyId>,
    /// The skipped keys, by their position in `keys`.
    #[n(1)]
    pub skipped: BTreeMap<u32, SkipReason>,
}

impl Encodable for BulkKeysRecord {}

/// Why a bulk request left a key as it was. If several reasons apply, the first one listed here is reported.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum SkipReason {
    /// The key was changed or purged after it was selected.
    #[error("the key has changed since the request")]
    #[n(0)]
    Changed,
    /// Too few of the request's votes count under the key's policies.
    #[error("the approvals do not satisfy the key's approval policies")]
    #[n(1)]
    NotApproved,
    /// The command on this key was refused.
    #[error("{0}")]
    #[n(2)]
    Refused(#[n(0)] Refusal),
}

impl SkipReason {
    /// The stable reason code, for the audit record and for clients.
    pub fn reason(&self) -> Reason {
        match self {
            Self::Changed => Reason::KeyState,
            Self::NotApproved => Reason::ApprovalDenied,
            Self::Refused(refusal) => refusal.reason(),
        }
    }
}
