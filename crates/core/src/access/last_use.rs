//! The last use of each credential. Nodes send the times with their usage reports.

use crate::codec::Encodable;
use crate::ids::PrincipalId;
use minicbor::{Decode, Encode};

/// A node's report that a credential has authenticated a call.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CredentialUse {
    /// The id of a token, or of another credential.
    #[n(0)]
    pub credential: String,
    /// The principal that had the credential then.
    #[n(1)]
    pub principal: PrincipalId,
    /// The time of the call, on the clock by which credentials expire.
    #[n(2)]
    pub at_ms: u64,
}

/// The stored last use of a credential. It is deleted with the credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CredentialUseRecord {
    /// The time of the latest call that any node has reported.
    #[n(0)]
    pub at_ms: u64,
}

impl Encodable for CredentialUseRecord {}
