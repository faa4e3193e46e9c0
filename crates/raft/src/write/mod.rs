//! The write path on the leader: proposals and their batching.

mod batching;
pub(crate) mod propose;
