//! Linearizable reads: the read barrier and the ReadIndex protocol behind it.

pub(crate) mod barrier;
pub(crate) mod read_index;
