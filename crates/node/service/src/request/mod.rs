//! What every call passes through: its context, limits, read barrier, authorization and, for a change, the proposal.

pub(crate) mod authenticate;
pub mod availability;
mod barrier_batcher;
pub mod batch_items;
pub mod call_batch;
pub mod call_context;
mod call_metadata;
pub mod call_rate_limits;
pub(crate) mod deadline;
mod denial;
pub(crate) mod fair_queue;
pub mod fair_slots;
pub mod mutation;
pub mod node_context;
pub mod principals;
pub(crate) mod proposal_signer;
pub mod read_point;
pub(crate) mod replacement;
pub(crate) mod replacement_watch;
pub mod selector;
pub(crate) mod shared_result;
pub mod token_bucket;
mod turns;
pub mod validate;
mod view_and_time;
pub mod visibility;
pub mod worker_queues;
