//! The implementations of openraft's storage, network and type traits.

pub mod codec;
pub mod encoded_entry;
pub mod log_store;
pub(crate) mod network;
pub mod types;
