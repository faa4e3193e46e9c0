//! Records of a renewal: a new wrapping key and, in a rekey, also a new root key with new shares.

use super::command_signing_key::CommandKey;
use super::holders::ShareHolders;
use crate::codec::Encodable;
use crate::ids::{CeremonyId, PrincipalId};
use crate::keys::wrapped::{RewrapCursor, WrappedWrappingKey};
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// A rekey, or a rotation of the wrapping key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Renewal {
    /// A hash of the renewal's parameters and start time. Shares sign it, so the parameters cannot be substituted.
    #[n(0)]
    pub id: CeremonyId,
    /// The principal that started the renewal.
    #[n(1)]
    pub by: PrincipalId,
    /// The parameters of the new shares in a rekey, or `None` if the shares stay the same.
    #[n(2)]
    pub shares: Option<RekeyParams>,
    /// The deadline for the custodians' steps, in milliseconds since the Unix epoch.
    #[n(3)]
    pub expires_at_ms: u64,
    /// When the renewal last made progress, in milliseconds since the Unix epoch.
    #[n(4)]
    pub moved_ms: u64,
    /// The current stage of the renewal.
    #[n(5)]
    pub stage: RenewalPhase,
    /// The reason of the principal that started the renewal. No signature covers it.
    #[n(6)]
    pub reason: Option<String>,
}

impl Renewal {
    /// Whether custodians still have to act. Nothing changes until they have; the nodes then finish on their own.
    pub fn waits_for_custodians(&self) -> bool {
        matches!(self.stage, RenewalPhase::Collecting | RenewalPhase::Proving { .. })
    }

    /// Whether the old share `index` is barred from contributing to, cancelling or interfering with this renewal.
    pub fn excludes(&self, index: u8) -> bool {
        self.shares.as_ref().is_some_and(|plan| plan.excluded.contains(&index))
    }

    /// Returns the new wrapping key if it has been generated but is not in use yet.
    pub fn next_key(&self) -> Option<&NextWrappingKey> {
        match &self.stage {
            RenewalPhase::Proving { key, .. } | RenewalPhase::Distributing(key) => Some(key),
            RenewalPhase::Collecting | RenewalPhase::Rewrapping(_) => None,
        }
    }

    /// Returns the metadata of the new root key and its shares, if they are generated but not valid yet.
    pub fn next_epoch(&self) -> Option<&NextRootKeyMetadata> {
        match &self.stage {
            RenewalPhase::Proving { epoch, .. } => Some(epoch),
            _ => None,
        }
    }
}

/// The stages of a rekey or wrapping-key rotation, in order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RenewalPhase {
    /// Custodians are submitting their current shares.
    #[n(0)]
    Collecting,
    /// Only in a rekey: the new custodians prove that they have their shares. The old shares are still the valid ones.
    #[n(1)]
    Proving {
        /// The public data of the new shares.
        #[n(0)]
        epoch: NextRootKeyMetadata,
        /// The new wrapping key, under the new root key.
        #[n(1)]
        key: NextWrappingKey,
        /// The indexes of the new shares whose custodians have proven possession.
        #[n(2)]
        proven: BTreeSet<u8>,
    },
    /// Unsealed members pass the new wrapping key on to each other.
    #[n(2)]
    Distributing(#[n(0)] NextWrappingKey),
    /// The new wrapping key is in use, and all wrapped secrets are being rewrapped under it.
    #[n(3)]
    Rewrapping(#[n(0)] RewrapState),
}

/// The parameters of the shares that a rekey will generate.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RekeyParams {
    /// The number of shares.
    #[n(0)]
    pub shares: u8,
    /// The number of shares needed to reconstruct the root key.
    #[n(1)]
    pub threshold: u8,
    /// One age recipient (public key) per share to encrypt it to, or empty.
    #[n(2)]
    pub recipients: Vec<String>,
    /// The indexes of old shares that are barred from the rekey, so that a stolen share cannot obstruct it.
    #[n(3)]
    pub excluded: BTreeSet<u8>,
    /// One custodian's name per share, or `None`.
    #[n(4)]
    pub custodians: Option<Vec<String>>,
}

impl Encodable for RekeyParams {}

impl RekeyParams {
    /// Returns the custodians of the new shares.
    pub fn holders(&self) -> ShareHolders {
        ShareHolders::assigned(self.custodians.as_deref().unwrap_or_default(), &self.recipients)
    }
}

/// The values that the seal record will have for the new root key once a rekey completes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NextRootKeyMetadata {
    /// The epoch of the new shares.
    #[n(0)]
    pub epoch: u32,
    /// Ed25519 public key per share, in order of the index (1 first).
    #[cbor(n(1), with = "crate::codec::hashes")]
    pub commitments: Vec<[u8; 32]>,
    /// The key check value that identifies the new root key.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub check_value: Vec<u8>,
    /// The wrapping keys that are in use, under the new root key.
    #[n(3)]
    pub wrapping_keys: Vec<WrappedWrappingKey>,
}

impl Encodable for NextRootKeyMetadata {}

/// A new wrapping key with a new command signing key, needed because the old wrapping key reveals the old one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NextWrappingKey {
    /// The new wrapping key, wrapped by the root key. In a rekey it is only ever wrapped by the new root key.
    #[n(0)]
    pub wrapped: WrappedWrappingKey,
    /// The new command signing key, wrapped only by the new wrapping key.
    #[n(1)]
    pub command_key: CommandKey,
}

impl Encodable for NextWrappingKey {}

/// The progress of rewrapping all secrets under the new wrapping key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RewrapState {
    /// The old command key. It no longer signs commands, but lets a member verify the old wrapping key in a handover.
    #[n(0)]
    pub former_command_key: CommandKey,
    /// The position at which the rewrap continues, or `None` if no records remain.
    #[n(1)]
    pub cursor: Option<RewrapCursor>,
    /// The number of key versions processed so far.
    #[n(2)]
    pub done: u64,
    /// The number of key versions that existed when the rewrap started.
    #[n(3)]
    pub total: u64,
}
