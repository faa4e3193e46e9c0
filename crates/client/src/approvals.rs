//! What several principals must agree to.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;

/// Calls of `conclave.v1.Approvals`. A change that others must agree to first ends with `APPROVAL_REQUIRED`, whose
/// metadata `approval` is the id under which it waits.
impl Client {
    /// The approval policies of the cluster and of the instances that the caller may read.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn list_approval_policies(&self) -> Result<v1::ListApprovalPoliciesAnswer, Error> {
        let request = v1::ListApprovalPoliciesRequest {};
        self.call::<rpc::ListApprovalPolicies>(request).await
    }

    /// Lists one page of the policies of keys, without those that equal the policy of the key's instance.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`; what every call may meet.
    pub async fn list_key_approval_policies(
        &self,
        request: v1::ListKeyApprovalPoliciesRequest,
    ) -> Result<v1::ListKeyApprovalPoliciesAnswer, Error> {
        self.call::<rpc::ListKeyApprovalPolicies>(request).await
    }

    /// Lists one page of the roles and credentials that the policies of an instance or a key have not accepted.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn list_unaccepted_approvers(
        &self,
        request: v1::ListUnacceptedApproversRequest,
    ) -> Result<v1::ListUnacceptedApproversAnswer, Error> {
        self.call::<rpc::ListUnacceptedApprovers>(request).await
    }

    /// Asks the approvers of an instance or a key to accept roles and credentials that are newer than their policy.
    ///
    /// # Errors
    /// `APPROVAL_REQUIRED` when the request was made; `INVALID_ARGUMENT` if there is nothing to accept; what every call may
    /// meet.
    pub async fn accept_approvers(
        &self,
        request: v1::AcceptApproversRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, Error> {
        self.change::<rpc::AcceptApprovers>(request).await
    }

    /// The approval policy of the cluster, an instance or a key; `scope` is `cluster`, `instance:I` or `key:K`.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn get_approval_policy(
        &self,
        scope: &str,
    ) -> Result<v1::ApprovalPolicyAnswer, Error> {
        let request = v1::GetApprovalPolicyRequest { scope: scope.to_owned() };
        self.call::<rpc::GetApprovalPolicy>(request).await
    }

    /// Says who must agree to what. An instance's policy covers existing keys only with `existing_keys`.
    ///
    /// # Errors
    /// `POLICY_INVALID` if too few could agree, `FEATURE_LEVEL`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn set_approval_policy(
        &self,
        request: v1::SetApprovalPolicyRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, Error> {
        self.change::<rpc::SetApprovalPolicy>(request).await
    }

    /// Asks for no approvals any more; those who had to agree must agree to this.
    ///
    /// # Errors
    /// `APPROVAL_REQUIRED`, `POLICY_INVALID` for a key, which keeps its policy; what every call may meet.
    pub async fn remove_approval_policy(
        &self,
        request: v1::RemoveApprovalPolicyRequest,
    ) -> Result<v1::ApprovalPolicyAnswer, Error> {
        self.change::<rpc::RemoveApprovalPolicy>(request).await
    }

    /// Lists one page of what waits for others, or has waited, as far as it concerns the caller.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`; what every call may meet.
    pub async fn list_approvals(
        &self,
        request: v1::ListApprovalsRequest,
    ) -> Result<v1::ListApprovalsAnswer, Error> {
        self.call::<rpc::ListApprovals>(request).await
    }

    /// Shows what waits for others, or has waited.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn get_approval(&self, id: &str) -> Result<v1::ApprovalAnswer, Error> {
        let request = v1::GetApprovalRequest { id: id.to_owned() };
        self.call::<rpc::GetApproval>(request).await
    }

    /// Agrees to what somebody else has asked for. If that is enough, it has been carried out.
    ///
    /// # Errors
    /// `SAME_PRINCIPAL`, `APPROVAL_DENIED`, `NOT_FOUND`; what every call may meet.
    pub async fn approve(&self, request: v1::ApproveRequest) -> Result<v1::ApprovalAnswer, Error> {
        self.change::<rpc::Approve>(request).await
    }

    /// Says no, for everybody.
    ///
    /// # Errors
    /// `APPROVAL_DENIED`, `NOT_FOUND`; what every call may meet.
    pub async fn reject_approval(
        &self,
        request: v1::DecideRequest,
    ) -> Result<v1::ApprovalAnswer, Error> {
        self.change::<rpc::RejectApproval>(request).await
    }

    /// Takes back what was asked for.
    ///
    /// # Errors
    /// `APPROVAL_DENIED`, `NOT_FOUND`; what every call may meet.
    pub async fn withdraw_approval(
        &self,
        request: v1::DecideRequest,
    ) -> Result<v1::ApprovalAnswer, Error> {
        self.change::<rpc::WithdrawApproval>(request).await
    }
}
