//! Entitlements: the roles and credentials that an approval policy must accept before they count.

use crate::access::roles::Role;
use crate::codec::Encodable;
use crate::ids::{PrincipalId, TokenId};
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;
use std::fmt;

/// A role, group or credential that a vote depends on and that an Administrator can grant without tenant approval.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Entitlement {
    /// The principal that holds the entitlement.
    #[n(0)]
    pub principal: PrincipalId,
    /// The log index of the entry that granted the entitlement. A credential that its holder created inherits the index
    /// of the credential used to create it, so that both are accepted together.
    #[n(1)]
    pub index: u64,
    /// The role, group or credential.
    #[n(2)]
    pub kind: EntitlementKind,
}

/// The kind of an [`Entitlement`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum EntitlementKind {
    /// A cluster-wide role, held directly or through a group.
    #[n(0)]
    Role(#[n(0)] Role),
    /// The membership in a group.
    #[n(1)]
    Group(#[n(0)] String),
    /// A token.
    #[n(2)]
    Token(#[n(0)] TokenId),
    /// A certificate, a JWT subject or a signing key, by `Credential::id`.
    #[n(3)]
    Credential(#[n(0)] String),
    /// The current settings of the issuer of the principal's JWTs.
    #[n(4)]
    Issuer(#[n(0)] String),
}

impl fmt::Display for EntitlementKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Role(role) => write!(f, "the cluster-wide role {role}"),
            Self::Group(group) => write!(f, "membership of the group {group}"),
            Self::Token(id) => write!(f, "the token {id}"),
            Self::Credential(id) => write!(f, "the credential {id}"),
            Self::Issuer(name) => write!(f, "the settings of the issuer {name}"),
        }
    }
}

/// The log indexes of a principal's entitlements that were accepted in an instance or for a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct AcceptedEntitlementsRecord(#[n(0)] pub BTreeSet<u64>);

impl Encodable for AcceptedEntitlementsRecord {}
