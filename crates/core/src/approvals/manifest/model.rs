//! What the state keeps for manifests.

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::approvals::in_force::PolicyInForce;
use crate::codec::Encodable;
use crate::ids::PrincipalId;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};

/// What the request for a manifest needs, and what it rests on.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ManifestImpact {
    /// The policies of all parts, each with the actions of the parts that it guards.
    #[n(0)]
    pub needs: BTreeMap<PolicyInForce, BTreeSet<Action>>,
    /// What the parts touch.
    #[n(1)]
    pub touched: BTreeSet<Touched>,
    /// A hash of that. If it changes, the request is void.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub digest: [u8; 32],
}

/// Something that a part changes or refers to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Touched {
    /// The settings, state and policies of an instance, a key ring or a key.
    #[n(0)]
    Place(#[n(0)] Scope),
    /// A principal, without its tokens.
    #[n(1)]
    Principal(#[n(0)] PrincipalId),
    /// A whole record, by the number of its table and its key.
    #[n(2)]
    Record(#[n(0)] u8, #[n(1)] ByteVec),
    /// The backup schedule.
    #[n(3)]
    Backups,
}

/// Who has revoked some access, or has created a key with a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Mark {
    /// The principal.
    #[n(0)]
    pub by: PrincipalId,
    /// When, in milliseconds since the Unix epoch.
    #[n(1)]
    pub at_ms: u64,
}

impl Encodable for Mark {}
