//! The process and its operating system: memory, signals, logging, clock, entropy and systemd.

pub(crate) mod allocator;
pub(crate) mod clock_and_entropy;
mod entropy_source;
pub(crate) mod hardening;
pub(crate) mod log_queue;
pub(crate) mod logging;
#[cfg(debug_assertions)]
pub(crate) mod mutants;
pub(crate) mod signals;
pub(crate) mod systemd_notify;
pub(crate) mod watchdog;
