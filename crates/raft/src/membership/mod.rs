//! Joining a cluster, reconciling its membership, and changing its leader.

mod fast_failover;
pub(crate) mod join;
mod leadership_transfer;
pub(crate) mod reconciler;
