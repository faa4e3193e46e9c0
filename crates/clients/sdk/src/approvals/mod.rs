//! Multi-party approval calls: approval policies and approval requests.

mod manifests;

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::forward::forward_calls;

/// Calls of `conclave.v1.Approvals`. A mutation that needs approval fails with `APPROVAL_REQUIRED`; the error's
/// `approval` metadata holds the id of the pending approval request.
impl Client {
    forward_calls! {
        /// Sets an approval policy. An instance's policy covers existing keys only if `existing_keys` is set.
        ///
        /// # Errors
        /// `POLICY_INVALID` for too few possible approvers, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn set_approval_policy(SetApprovalPolicyRequest) -> ApprovalPolicyAnswer = change(SetApprovalPolicy);

        /// Lists one page of per-key approval policies, omitting those that equal the policy of the key's instance.
        ///
        /// # Errors
        /// `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn list_key_approval_policies(ListKeyApprovalPoliciesRequest) -> ListKeyApprovalPoliciesAnswer =
            call(ListKeyApprovalPolicies);

        /// Lists one page of roles and credentials that an instance's or key's policy has not yet accepted for
        /// approving.
        ///
        /// # Errors
        /// `NOT_FOUND`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn list_unaccepted_approvers(ListUnacceptedApproversRequest) -> ListUnacceptedApproversAnswer =
            call(ListUnacceptedApprovers);

        /// Asks the approvers of an instance or a key to accept roles and credentials that are newer than their policy.
        ///
        /// # Errors
        /// `APPROVAL_REQUIRED` once the approval request has been created; `INVALID_ARGUMENT` if there is nothing to
        /// accept; or a [common error](crate#common-errors).
        fn accept_approvers(AcceptApproversRequest) -> ApprovalPolicyAnswer = change(AcceptApprovers);

        /// Removes an approval policy. The removal itself must be approved by that policy's approvers.
        ///
        /// # Errors
        /// `APPROVAL_REQUIRED`, `POLICY_INVALID` for a key, whose policy is permanent, or a
        /// [common error](crate#common-errors).
        fn remove_approval_policy(RemoveApprovalPolicyRequest) -> ApprovalPolicyAnswer = change(RemoveApprovalPolicy);

        /// Lists one page of the pending and finished approval requests that concern the caller.
        ///
        /// # Errors
        /// `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn list_approvals(ListApprovalsRequest) -> ListApprovalsAnswer = call(ListApprovals);

        /// Opens one approval request for those of up to 10,000 keys whose change needs approval. It changes no key, so make
        /// a call of its own for each key that is in none of the returned requests.
        ///
        /// # Errors
        /// `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn request_key_changes(RequestKeyChangesRequest) -> RequestKeyChangesAnswer = change(RequestKeyChanges);

        /// Lists one page of the keys of such a request, each with its result.
        ///
        /// # Errors
        /// `NOT_FOUND`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn list_approval_keys(ListApprovalKeysRequest) -> ListApprovalKeysAnswer = call(ListApprovalKeys);

        /// Approves another principal's request. If this is the last approval needed, the command is executed.
        ///
        /// # Errors
        /// `SAME_PRINCIPAL`, `APPROVAL_DENIED`, `NOT_FOUND`, or a [common error](crate#common-errors).
        fn approve(ApproveRequest) -> ApprovalAnswer = change(Approve);

        /// Rejects an approval request. One rejection is final: the request can no longer be approved.
        ///
        /// # Errors
        /// `APPROVAL_DENIED`, `NOT_FOUND`, or a [common error](crate#common-errors).
        fn reject_approval(DecideRequest) -> ApprovalAnswer = change(RejectApproval);

        /// Withdraws an approval request.
        ///
        /// # Errors
        /// `APPROVAL_DENIED`, `NOT_FOUND`, or a [common error](crate#common-errors).
        fn withdraw_approval(DecideRequest) -> ApprovalAnswer = change(WithdrawApproval);
    }

    /// Lists the approval policies of the cluster and of the instances that the caller may read.
    ///
    /// # Errors
    /// Only the [common errors](crate#common-errors).
    pub async fn list_approval_policies(&self) -> Result<v1::ListApprovalPoliciesAnswer, Error> {
        let request = v1::ListApprovalPoliciesRequest {};
        self.call::<rpc::ListApprovalPolicies>(request).await
    }

    /// Returns the approval policy of `scope`, which is `cluster`, `instance:I` or `key:K`.
    ///
    /// # Errors
    /// `NOT_FOUND`, or a [common error](crate#common-errors).
    pub async fn get_approval_policy(
        &self,
        scope: &str,
    ) -> Result<v1::ApprovalPolicyAnswer, Error> {
        let request = v1::GetApprovalPolicyRequest { scope: scope.to_owned() };
        self.call::<rpc::GetApprovalPolicy>(request).await
    }

    /// Returns a pending or finished approval request.
    ///
    /// # Errors
    /// `NOT_FOUND`, or a [common error](crate#common-errors).
    pub async fn get_approval(&self, id: &str) -> Result<v1::ApprovalAnswer, Error> {
        let request = v1::GetApprovalRequest { id: id.to_owned() };
        self.call::<rpc::GetApproval>(request).await
    }
}
