//! The end-to-end tests of `cargo test --workspace`: the main jobs and every protocol, on real processes. The other
//! end-to-end tests are in the target `slow`, whose root is `tests/main.rs`.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]

#[allow(dead_code, reason = "only the slow tests use all of it")]
#[path = "../common.rs"]
mod common;
#[allow(dead_code, reason = "only the slow tests use all of it")]
#[path = "../https.rs"]
mod https;
#[path = "../scheduled_backups.rs"]
mod scheduled_backups;

mod approval_evidence;
mod approval_review;
mod approvals;
mod audit;
mod backup;
mod cli_examples;
mod dev;
mod faults;
mod file_encryption;
mod identity;
mod jobs;
#[path = "../limits/mod.rs"]
mod limits;
mod metrics_reference;
mod protocols;
mod report_verification;
mod startup;
mod version;
