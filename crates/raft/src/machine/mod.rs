//! The Raft state machine on top of [`conclave_storage::StateFile`]: the applier task, which owns the state, and the
//! adapter through which openraft reaches it.

mod adapter;
mod applied;
mod applier;
mod backlog;
mod digests;
mod newest;
mod pace;
mod scrub;
mod snapshot;
mod syncs;

pub use adapter::{Machine, SnapshotBuilder};
pub(crate) use applied::{APPLIED, AppliedMeta, membership_hash, read_applied};
pub use applier::{Applier, ApplierParts, StateSync};
pub(crate) use backlog::Backlog;
pub use digests::Digests;
pub(crate) use digests::mismatch;
pub(crate) use newest::Reader;
pub(crate) use pace::pause_after;
pub(crate) use scrub::scrub;
pub use snapshot::SnapshotData;
pub(crate) use snapshot::{Arrived, Snapshots};

/// openraft's `Raft` handle, instantiated with our types and state machine.
pub type Raft = openraft::Raft<crate::types::TypeConfig, Machine>;
