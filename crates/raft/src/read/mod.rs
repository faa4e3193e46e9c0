//! Linearizable reads: the read barrier and the ReadIndex protocol behind it.

pub(crate) mod barrier;
pub mod last_vote;
pub mod leader_state;
pub(crate) mod read_index;
