//! Wrapped (encrypted) keys, the only form in which keys are replicated.

use minicbor::{Decode, Encode};
use std::fmt;

/// A wrapping key (KEK), encrypted under the root key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WrappedWrappingKey {
    /// The generation of this wrapping key, starting at 1.
    #[n(0)]
    pub generation: u32,
    /// AES-SIV output.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub wrapped: Vec<u8>,
}

/// Key material encrypted under a wrapping key.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct WrappedMaterial {
    /// Generation of the wrapping key.
    #[n(0)]
    pub generation: u32,
    /// AES-SIV output.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub wrapped: Vec<u8>,
}

impl fmt::Debug for WrappedMaterial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WrappedMaterial(generation {}, {} bytes)", self.generation, self.wrapped.len())
    }
}

/// The kinds of records that contain wrapped secrets, in the order in which they are rewrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum WrappedRecordKind {
    /// Open approval requests. They are rewrapped first because they cannot be approved until then.
    #[default]
    #[n(0)]
    Approvals,
    /// Subscriptions with a webhook.
    #[n(1)]
    Subscriptions,
    /// Key import parameters.
    #[n(2)]
    ImportParams,
    /// Key versions.
    #[n(3)]
    Versions,
    /// Access keys, between subscriptions and import parameters.
    #[n(4)]
    AccessKeys,
    /// The parts of waiting manifests, between approval requests and subscriptions.
    #[n(5)]
    ManifestParts,
}

/// The position of a rewrap among the records that contain wrapped secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RewrapCursor {
    /// The kind of record that is being rewrapped.
    #[n(0)]
    pub among: WrappedRecordKind,
    /// The table key after which the rewrap continues. Empty to start at the first record.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub after: Vec<u8>,
}
