//! A node's audit files and sinks, and their offline verification.

pub(crate) mod journals;
pub(crate) mod sinks;
pub(crate) mod verify;
