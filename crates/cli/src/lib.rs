//! The commands of the `conclave` CLI, one module per command group. The binary adds `server` and `dev`.
//!
//! Only the result goes to stdout; progress, warnings and errors go to stderr. With `-o json`, exactly one JSON value
//! is printed on stdout, even if the command fails.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod access;
mod approvals;
mod command;
mod command_line;
mod erasure;
mod error;
pub mod error_advice;
mod events;
pub mod exit;
pub mod fuzzing;
pub mod globals;
pub mod help;
mod instances;
mod io;
mod keys;
pub mod kmip;
mod lost_secret;
pub mod manual;
pub mod pki;

mod audit;
mod bench;
mod crypto;
mod migrate;
pub mod offline;
mod operator;
pub mod run;
#[cfg(test)]
mod scenarios;
mod status;

pub use audit::record_json;
pub use command::CliCommand;
pub use command_line::parse;
pub use globals::GlobalArgs;
pub use io::output::OutputFormat;
pub use run::{run, usage_error};
