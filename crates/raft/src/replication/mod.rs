//! openraft's log storage and network, and the state that they keep up to date for the rest of the member.

pub(crate) mod catch_up_throttle;
pub(crate) mod commit_notification;
pub mod last_vote;
pub mod leader_state;
pub mod log_store;
pub(crate) mod network;
pub(crate) mod rollback_detection;
pub(crate) mod snapshot_audit;
