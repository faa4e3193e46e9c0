//! What every call passes through: its context, limits, read barrier, authorization and, for a change, the proposal.

pub mod barrier_batcher;
pub mod call;
pub(crate) mod deadline;
pub(crate) mod identify;
pub mod mutation;
pub mod node_context;
pub(crate) mod proposal_signer;
pub mod quota;
pub mod rate_limit;
pub mod read_point;
pub mod selector;
pub(crate) mod shared_result;
pub mod validate;
pub mod visibility;
