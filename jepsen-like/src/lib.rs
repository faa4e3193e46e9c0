//! Black-box tests of `conclave` with real processes, injected faults and checked client histories.
//!
//! The harness uses only the CLI, the files on disk and the SDK. A run either passes, finds a [`Failure::Violation`],
//! or reports a [`Failure::Harness`] that says why the test could not be carried out. Tests are never skipped.
//!
//! Tests: `.ci/test harness`.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod binary;
pub mod cli;
pub mod cluster;
pub mod failure;
pub mod fault_run;
pub mod faults;
pub mod history;
pub mod jwt_issuer;
pub mod process;
pub mod scale;
pub mod scenario;
pub mod sdk;
pub mod secret_scan;
pub mod status;
pub mod terminal;
pub mod wait;
pub mod workload;

pub use binary::BinaryUnderTest;
pub use cli::{CliOutput, CliRunner};
pub use cluster::Cluster;
pub use failure::{Failure, Result, ensure, require};
pub use scale::Scale;
pub use wait::wait_until;
