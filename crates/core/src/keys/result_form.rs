//! The stored values that say in which form the requester of a key use gets its result.

use crate::ids::KeyId;
use minicbor::{Decode, Encode};
use std::fmt;

/// The part of a key version that the requester gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum VersionPart {
    /// The material in plaintext, with the HMAC key of a transit key.
    #[n(0)]
    Material,
    /// Only the HMAC key of a transit key, in plaintext.
    #[n(1)]
    HmacKey,
    /// The material, wrapped for an RSA key.
    #[n(2)]
    Wrapped {
        /// The RSA key.
        #[n(0)]
        destination: KeyId,
        /// Its version.
        #[n(1)]
        version: u32,
        /// The SHA-256 hash of that version's SubjectPublicKeyInfo.
        #[cbor(n(2), with = "minicbor::bytes")]
        public_key: [u8; 32],
    },
    /// The public key.
    #[n(3)]
    PublicKey,
}

/// The key and the associated data of a re-encryption, which together decide who can read its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EncryptionTarget {
    /// The key that encrypts.
    #[n(0)]
    pub key: KeyId,
    /// The SHA-256 hash of the associated data, if there is any.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub associated_data: Option<[u8; 32]>,
}

/// Version numbers, stored as inclusive ranges because a key can have thousands.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct VersionSet(#[n(0)] Vec<(u32, u32)>);

impl VersionSet {
    pub(super) fn numbers(&self) -> impl Iterator<Item = u32> {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }

    /// Returns each range as audit records have it: `7` or `1-3`.
    pub(super) fn ranges(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(first, last)| match first == last {
            true => first.to_string(),
            false => format!("{first}-{last}"),
        })
    }

    pub(super) fn is_single(&self) -> bool {
        matches!(self.0[..], [(first, last)] if first == last)
    }
}

impl FromIterator<u32> for VersionSet {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for number in numbers {
            match ranges.last_mut() {
                Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
                _ => ranges.push((number, number)),
            }
        }
        Self(ranges)
    }
}

impl fmt::Display for VersionSet {
    /// Prints `version 2` or `versions 1 to 3, 7`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(first, last): &(u32, u32)| match first == last {
            true => first.to_string(),
            false => format!("{first} to {last}"),
        };
        let ranges: Vec<_> = self.0.iter().map(text).collect();
        let noun = if self.is_single() { "version" } else { "versions" };

        write!(f, "{noun} {}", ranges.join(", "))
    }
}
