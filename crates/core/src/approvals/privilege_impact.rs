//! The privilege impact of a command: how it could weaken or bypass approval policies.

use super::manifest::model::ManifestImpact;
use super::policy::ApprovalPolicy;
use crate::access::grant::{Scope, Subject};
use crate::access::roles::{Action, Role};
use crate::ids::KeyId;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// A command's privilege impact: why it can need approval even if no policy covers its action.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PrivilegeImpact {
    /// The command has no such impact.
    #[n(0)]
    Nothing,
    /// The command grants this role in this scope, which could create an approver.
    #[n(1)]
    Role(#[n(0)] Role, #[n(1)] Scope),
    /// The command lets someone act as this principal or as a member of this group, which may be an approver.
    #[n(2)]
    As(#[n(0)] Subject),
    /// The command changes which approvals are required in this scope.
    #[n(3)]
    Policy(#[n(0)] Scope),
    /// The command moves or removes keys in this scope.
    #[n(4)]
    Keys(#[n(0)] Scope),
    /// The command overrides a guarantee, such as a retention or grace period. Always needs two principals.
    #[n(5)]
    Promise,
    /// The command destroys all keys in this scope. Always needs two principals.
    #[n(6)]
    AllKeys(#[n(0)] Scope),
    /// The command imports key material, so an outsider who knows the material can decrypt without approval.
    #[n(7)]
    Material,
    /// The command frees an alias, which could then direct applications to a key without the policy.
    #[n(8)]
    Alias,
    /// The command has the effect of this other action. New code uses [`ImpliedAction`], of which there can be several.
    #[n(9)]
    Like(#[n(0)] Action),
    /// The command frees an alias, and moves role bindings to another key, which could create an approver.
    #[n(10)]
    MovedRoles {
        /// The roles of the bindings.
        #[n(0)]
        roles: BTreeSet<Role>,
        /// The key that gets them.
        #[n(1)]
        to: KeyId,
        /// A hash of the bindings, so that an approval does not cover one that is added or changed later.
        #[cbor(n(2), with = "minicbor::bytes")]
        digest: [u8; 32],
    },
    /// The command creates a key with an access policy that names principals, and binds at most this role. It needs the
    /// approvals of a grant on that key, which inherits its instance's policy.
    #[n(11)]
    RolesOnNewKey(#[n(0)] Option<Role>),
    /// The command changes a list of keys that have these policies of their own.
    #[n(12)]
    ListedKeys(#[n(0)] Vec<ApprovalPolicy>),
    /// The command consists of other commands, and needs the approvals of each.
    #[n(13)]
    Parts(#[n(0)] Vec<PartImpact>),
    /// The caller asks for this role in this scope [for itself](super::own_role).
    #[n(14)]
    OwnRole(#[n(0)] Role, #[n(1)] Scope),
    /// The command applies a [manifest](super::manifest).
    #[n(15)]
    Manifest(#[n(0)] Box<ManifestImpact>),
}

impl PrivilegeImpact {
    /// Whether the command can let somebody use a key, or know its material.
    pub(super) fn gives_access(&self) -> bool {
        matches!(
            self,
            Self::Role(..)
                | Self::OwnRole(..)
                | Self::As(_)
                | Self::Material
                | Self::MovedRoles { .. }
                | Self::RolesOnNewKey(_)
                | Self::Keys(_)
        )
    }
}

/// What decides the approvals of one part of a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PartImpact {
    /// The part's action.
    #[n(0)]
    pub action: Action,
    /// The part's target.
    #[n(1)]
    pub scope: Scope,
    /// The part's privilege impact.
    #[n(2)]
    pub stake: PrivilegeImpact,
}

/// Another action whose effect a command has on a key. The policies that cover that action apply to the command too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImpliedAction {
    /// The key, which need not be the command's target.
    #[n(0)]
    pub key: KeyId,
    /// The action.
    #[n(1)]
    pub action: Action,
}

impl ImpliedAction {
    /// Returns each of `actions` as implied on `key`.
    pub(crate) fn on(key: KeyId, actions: impl IntoIterator<Item = Action>) -> Vec<Self> {
        actions.into_iter().map(|action| Self { key, action }).collect()
    }
}
