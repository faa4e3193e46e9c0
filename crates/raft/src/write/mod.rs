//! The write path: proposals, their batching, and the pacing of replication.

pub(crate) mod batching;
pub(crate) mod catch_up_throttle;
pub(crate) mod commit_notification;
pub(crate) mod propose;
