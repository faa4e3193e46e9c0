//! The contents of a role binding: role, subject and scope.

use super::roles::Role;
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId};
use minicbor::{Decode, Encode};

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
