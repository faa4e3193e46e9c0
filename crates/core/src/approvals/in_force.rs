//! An approval policy as it applies to one command.

use super::policy::ApprovalPolicy;
use crate::access::grant::Scope;
use minicbor::{Decode, Encode};

/// An approval policy that a command must satisfy, with the scope in which it applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct PolicyInForce {
    /// The policy.
    #[n(0)]
    pub policy: ApprovalPolicy,
    /// The scope in which approvers must hold the policy's role.
    #[n(1)]
    pub place: Scope,
    /// The owner of the policy.
    #[n(2)]
    pub source: ApprovalPolicySource,
}

/// The owner of the policy in a [`PolicyInForce`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum ApprovalPolicySource {
    /// The cluster-wide policy.
    #[n(0)]
    Cluster,
    /// The policy of an instance or a key.
    #[n(1)]
    Tenant,
    /// A built-in rule: the command always requires two principals.
    #[n(2)]
    BuiltIn,
    /// The rule of a proposed manifest: each part needs an approver who could make it.
    #[n(3)]
    Proposal,
}

impl PolicyInForce {
    /// Creates the requirement for the policy that is stored in the scope `place`.
    pub fn of(place: Scope, policy: ApprovalPolicy) -> Self {
        let source = if place == Scope::Cluster {
            ApprovalPolicySource::Cluster
        } else {
            ApprovalPolicySource::Tenant
        };
        Self { policy, place, source }
    }

    /// Whether this only stands for the approvers who make the parts of a proposed manifest.
    pub fn is_of_proposal(&self) -> bool {
        self.source == ApprovalPolicySource::Proposal
    }
}
