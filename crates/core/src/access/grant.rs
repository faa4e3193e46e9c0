//! The contents of a role binding: role, subject, scope and source.

use super::roles::Role;
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId};
use minicbor::{Decode, Encode};
use std::fmt;
use uuid::Uuid;

/// A role for a subject in a scope.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Grant {
    /// The role that is granted.
    #[n(0)]
    pub role: Role,
    /// The principal or group that receives the role.
    #[n(1)]
    pub subject: Subject,
    /// The scope in which the role applies.
    #[n(2)]
    pub scope: Scope,
    /// Set if the binding belongs to an access document, and so exists beside other bindings of the same role.
    #[n(3)]
    pub source: Option<BindingSource>,
}

impl Grant {
    /// Whether the grant makes an Administrator of the whole cluster.
    pub(crate) fn administers_cluster(&self) -> bool {
        (self.role, self.scope) == (Role::Administrator, Scope::Cluster)
    }

    /// Returns the feature level that the grant needs.
    pub(crate) fn since(&self) -> u32 {
        self.role.since().max(self.scope_since())
    }

    /// Returns the feature level from which the role can be bound in the grant's scope.
    pub(crate) fn scope_since(&self) -> u32 {
        let is_of_team =
            matches!((self.role, self.scope), (Role::Administrator, Scope::Instance(_)));
        if is_of_team { crate::feature_levels::SAFE_DEFAULTS } else { 1 }
    }
}

/// The principal or group to which a role is bound.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Subject {
    /// One principal.
    #[n(0)]
    Principal(#[n(0)] PrincipalId),
    /// All members of a group.
    #[n(1)]
    Group(#[n(0)] String),
}

/// The part of the cluster to which a role or policy applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Scope {
    /// The whole cluster.
    #[n(0)]
    Cluster,
    /// One instance.
    #[n(1)]
    Instance(#[n(0)] InstanceId),
    /// One key ring.
    #[n(2)]
    Ring(#[n(0)] InstanceId, #[n(1)] RingId),
    /// One key.
    #[n(3)]
    Key(#[n(0)] KeyId),
}

/// The place in an access document that a binding comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct BindingSource {
    /// The document.
    #[n(0)]
    pub document: DocumentId,
    /// The position of the allowance in the document.
    #[n(1)]
    pub position: u8,
}

/// Identifies one of a key's access documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct DocumentId {
    /// Whether the document is a grant or a policy.
    #[n(0)]
    pub kind: DocumentKind,
    /// The id. A policy gets a new one whenever its contents change.
    #[cbor(n(1), with = "crate::codec::uuid")]
    pub id: Uuid,
}

/// The kinds of access document. The numbers are part of table keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum DocumentKind {
    /// A grant of AWS KMS. A key can have many.
    #[n(0)]
    Grant = 0,
    /// A key policy of AWS KMS. A key has at most one.
    #[n(1)]
    Policy = 1,
}

impl DocumentId {
    /// Whether this is the ID of a grant without a name. Any other ID is a hash of its document.
    pub(crate) fn is_random(self) -> bool {
        self.kind == DocumentKind::Grant && self.id.get_version() == Some(uuid::Version::Random)
    }
}

impl fmt::Display for DocumentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            DocumentKind::Grant => write!(f, "aws-grant:{}", self.id),
            DocumentKind::Policy => write!(f, "aws-policy:{}", self.id),
        }
    }
}
