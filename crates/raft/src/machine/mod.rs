//! The state machine on [`conclave_storage::StateFile`]: the applier, which owns the state, and the
//! handle through which the consensus library reaches it.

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

/// The consensus library, bound to our state machine.
pub type Raft = openraft::Raft<crate::types::TypeConfig, Machine>;
