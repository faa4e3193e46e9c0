//! Identifiers. They are generated outside of `core` and arrive inside commands.

use crate::codec::Encodable;
use minicbor::{Decode, Encode};
use std::fmt;
use uuid::Uuid;

macro_rules! uuid_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
        pub struct $name(#[cbor(n(0), with = "crate::codec::uuid")] pub Uuid);

        impl Encodable for $name {}

        impl $name {
            /// The 16 bytes under which records of this id are stored.
            pub fn bytes(&self) -> &[u8; 16] {
                self.0.as_bytes()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

uuid_id!(
    /// Identifies a key. Never reused (invariant 7).
    KeyId
);
uuid_id!(
    /// Identifies a principal: a person or workload, regardless of which credential it presents.
    PrincipalId
);
uuid_id!(
    /// Identifies a set of key import parameters.
    ImportId
);
uuid_id!(
    /// Identifies an API token.
    TokenId
);
uuid_id!(
    /// A caller's idempotency key: requests with the same id and body have one effect and one response.
    RequestId
);
uuid_id!(
    /// Identifies the keyspace, to which wrapped keys and shares are bound. Created at init; survives restores.
    KeyspaceId
);
uuid_id!(
    /// Identifies a custodian ceremony: an unseal attempt, a renewal or a recovery.
    CeremonyId
);

uuid_id!(
    /// Identifies an instance (tenant), the administrative boundary around keys. Never reused.
    InstanceId
);
uuid_id!(
    /// Identifies a key ring, a named group of keys in an instance. Never reused, unlike the name.
    RingId
);

uuid_id!(
    /// Identifies an approval request.
    ApprovalId
);
uuid_id!(
    /// Identifies a notification recipient: a subscription, or a principal (same id) with a mail address.
    RecipientId
);

impl InstanceId {
    /// The id of this instance's key ring `default`, which is created with the instance.
    pub fn default_ring(self) -> RingId {
        RingId(self.0)
    }
}

impl RequestId {
    /// The placeholder for "no request", in records of actions that the cluster takes by itself.
    pub const NONE: RequestId = RequestId(Uuid::nil());
}

impl PrincipalId {
    /// The placeholder for "no principal", in records of actions by custodians or the cluster itself.
    pub const NOBODY: PrincipalId = PrincipalId(Uuid::nil());
}

/// Identifies a Raft member: a random number generated with the data directory and never reused. The node id in the
/// configuration is only a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct MemberId(#[n(0)] pub u64);

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
