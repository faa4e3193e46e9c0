//! A node's audit files and sinks, and their offline verification.

pub(crate) mod log_files;
pub(crate) mod sinks;
pub(crate) mod verify;
