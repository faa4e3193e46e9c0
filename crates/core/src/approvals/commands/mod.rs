//! Commands on approval policies and approval requests.

pub(crate) mod accept_approvers;
pub(crate) mod approve;
pub(crate) mod reject_approval;
pub(crate) mod set_approval_policy;
pub(crate) mod withdraw_approval;
