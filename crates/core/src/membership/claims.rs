//! What the state records about promotion claims. The claims themselves are objects in the off-site bucket.

use crate::codec::canonical_hash::CanonicalHasher;
use minicbor::{Decode, Encode};
use std::fmt;

/// Identifies one claim by a hash of its object, so that clearing it can never affect another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct ClaimId(#[n(0)] pub u64);

/// The cluster's statement that a claim is false: the cluster still had a quorum after the claim was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Clearance {
    /// The claim.
    #[n(0)]
    pub claim: ClaimId,
    /// The index of the log entry that cleared the claim.
    #[n(1)]
    pub index: u64,
    /// The time of that entry, in milliseconds since the Unix epoch.
    #[n(2)]
    pub at_ms: u64,
}

impl ClaimId {
    /// Returns the ID of the claim with this object name and these contents.
    pub fn of(name: &str, contents: &[u8]) -> Self {
        let hash = CanonicalHasher::new("conclave claim v1").text(name).bytes(contents).finish();
        Self(u64::from_be_bytes(std::array::from_fn(|position| hash[position])))
    }

    /// Parses 16 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        let is_hex = text.len() == 16 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        u64::from_str_radix(text, 16).ok().filter(|_| is_hex).map(Self)
    }
}

impl fmt::Display for ClaimId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}
