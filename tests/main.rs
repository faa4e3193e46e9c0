//! The end-to-end tests of `cargo test --workspace --test slow`. They start the built binary by its path and never link the
//! server. `tests/everyday` has those of a plain `cargo test --workspace`.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

mod common;
mod https;
mod scheduled_backups;
mod unauthenticated_clients;

mod ceremonies;
mod cluster;
mod compatibility;
mod inputs;
mod platforms;
mod service;
