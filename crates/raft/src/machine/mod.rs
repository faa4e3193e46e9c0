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

pub use adapter::{SnapshotBuilder, StateMachineAdapter};
pub(crate) use applied::{APPLIED, AppliedMeta, membership_hash, read_applied};
pub use applier::{Applier, ApplierHandle, ApplierParts};
pub(crate) use backlog::ApplyBacklog;
pub use digests::StateDigestHistory;
pub(crate) use digests::mismatch;
pub(crate) use newest::AppliedStateReader;
pub(crate) use pace::pause_after;
pub(crate) use scrub::scrub;
pub use snapshot::SnapshotData;
pub(crate) use snapshot::{ReceivedSnapshot, SnapshotTransfers};

/// openraft's `Raft` handle, instantiated with our types and state machine.
pub type Raft = openraft::Raft<crate::types::TypeConfig, StateMachineAdapter>;
