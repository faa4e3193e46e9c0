//! The command that anchors the audit files in the state.

pub(crate) mod anchor_audit;
