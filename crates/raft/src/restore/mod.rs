//! Replacing a member's state: from a backup, or from a peer.

pub mod bulk_load;
pub mod force_new_cluster;
pub(crate) mod rebuild_state;
