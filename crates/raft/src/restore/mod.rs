//! Replacing a member's state: from a backup, or from a peer.

pub mod bulk_load;
pub mod force_new_cluster;
pub mod log_summary;
pub(crate) mod rebuild_state;
