//! Commands on approval policies and approval requests.

mod accept_approvers;
mod apply_manifest;
pub(crate) mod approve;
mod change_keys;
mod continue_key_changes;
mod reject_request;
mod set_approval_policy;
mod withdraw_request;

// Layer of this file: records

use super::bulk::model::{BulkAction, KeyList};
use super::entitlement::Entitlement;
use super::policy::ApprovalPolicy;
use super::signing::ApproverSignature;
use crate::access::grant::Scope;
use crate::ids::{ApprovalId, InstanceId, RingId};
use crate::keys::commands::RotateKey;
use minicbor::{Decode, Encode};

/// Sets or removes the approval policy of the cluster, an instance or a key. A key's policy can only be tightened.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetApprovalPolicy {
    /// The cluster, instance or key whose policy changes.
    #[n(0)]
    pub scope: Scope,
    /// The new policy; `None` removes the policy.
    #[n(1)]
    pub policy: Option<ApprovalPolicy>,
    /// Whether the policy of an instance also covers its existing keys.
    #[n(2)]
    pub existing_keys: Option<bool>,
    /// Whether the policy of an instance is [exclusive](crate::access::exclusive); `None` keeps that as it is.
    #[n(3)]
    pub exclusive: Option<bool>,
}

/// Approves a request. If this completes the quorum, the requested command executes in the same log entry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approve {
    /// The request to approve.
    #[n(0)]
    pub approval: ApprovalId,
    /// A signature over the [`crate::approvals::statement::ApprovalStatement`] by one of the caller's signing keys.
    #[n(1)]
    pub signature: Option<ApproverSignature>,
}

/// Rejects an approval request. One eligible approver's rejection is final.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RejectApproval {
    /// The request to reject.
    #[n(0)]
    pub approval: ApprovalId,
}

/// Withdraws an approval request. The requester may do so, as may any principal that could request the same change. A
/// request to use a key can be withdrawn only by its requester.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WithdrawApproval {
    /// The request to withdraw.
    #[n(0)]
    pub approval: ApprovalId,
}

/// Lets the listed roles and credentials vote under the approval policies of an instance or a key. This command itself
/// needs approval under those policies.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AcceptApprovers {
    /// An instance or a key.
    #[n(0)]
    pub scope: Scope,
    /// The exact entitlements to accept. Any that a principal gains while approval is pending are not accepted.
    #[n(1)]
    pub entitlements: Vec<Entitlement>,
}

/// Opens one approval request for the same change to many keys; see [`super::bulk`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeKeys {
    /// The change.
    #[n(0)]
    pub action: BulkAction,
    /// The instance of the keys.
    #[n(1)]
    pub instance: InstanceId,
    /// The key ring of the keys, if they all have the same.
    #[n(2)]
    pub ring: Option<RingId>,
    /// The keys.
    #[n(3)]
    pub keys: KeyList,
    /// The log index of the newest change to any of the keys. A key that changes later is skipped.
    #[n(4)]
    pub unchanged_since: u64,
    /// The keys' own policies on the action. They decide when the work starts. Leaving one out gains nothing, because
    /// each key is checked against its actual policy.
    #[n(5)]
    pub policies: Vec<ApprovalPolicy>,
}

/// Changes the next keys of an approved [`ChangeKeys`] request. Any unsealed node may propose it, any number of times.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ContinueKeyChanges {
    /// The request.
    #[n(0)]
    pub approval: ApprovalId,
    /// For a rotation, the new versions of the next keys. The batch ends before the first key that lacks one.
    #[n(1)]
    pub rotations: Vec<RotateKey>,
}
