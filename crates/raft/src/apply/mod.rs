//! The Raft state machine on top of [`conclave_storage::StateFile`]: the applier task, which owns the state, and the
//! adapter through which openraft reaches it.

mod adapter;
mod applied_meta;
mod applier;
mod backlog;
mod digest_history;
mod latest_state;
mod pacing;
pub(crate) mod scrub;
mod snapshot_transfer;
mod state_sync;

pub use adapter::{SnapshotBuilder, StateMachineAdapter};
pub(crate) use applied_meta::{APPLIED, AppliedMeta, members_of, membership_hash, read_applied};
pub use applier::{Applier, ApplierDependencies, ApplierHandle};
pub(crate) use backlog::ApplyBacklogCheck;
pub use digest_history::StateDigestHistory;
pub(crate) use digest_history::mismatch;
pub(crate) use latest_state::{AppliedState, AppliedStateReader};
pub(crate) use pacing::pause_after;
pub(crate) use scrub::scrub;
pub use snapshot_transfer::SnapshotData;
pub(crate) use snapshot_transfer::{ReceivedSnapshot, SnapshotTransfers};

/// openraft's `Raft` handle, instantiated with our types and state machine.
pub type Raft = openraft::Raft<crate::adapter::types::TypeConfig, StateMachineAdapter>;
