//! The write path: proposals, their batching, and the pacing of replication.

pub(crate) mod batching;
pub(crate) mod propose;
