//! The implementations of openraft's storage, network and type traits.

pub mod codec;
pub mod encoded_entry;
pub mod types;
