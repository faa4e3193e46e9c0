//! The traits through which other crates supply replication, time and entropy.

pub mod platform;
pub mod replica;
