//! The pages below `/console/approvals`: the work list, one request, and the decisions on it.

pub(super) mod list;
pub(super) mod request;
pub(super) mod vote;
