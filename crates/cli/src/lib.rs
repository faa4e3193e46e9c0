//! The commands of the `conclave` CLI, one module per command group. The binary adds `server` and `dev`.
//!
//! Only the result goes to stdout; progress, warnings and errors go to stderr. With `-o json`, exactly one JSON value
//! is printed on stdout, even if the command fails.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod advice;
pub mod certificate;
mod completions;
pub mod exit;
pub mod globals;
mod page;
pub mod pki;

mod approval;
mod approval_policy;
mod audit;
mod bench;
mod confirm;
mod crypto;
mod failure;
mod files;
mod help;
mod input;
mod instance;
mod issuer;
mod key;
mod key_ring;
mod migrate;
mod notify;
pub mod offline;
mod operator;
mod output;
mod policy;
mod principal;
mod prompt;
mod role;
mod run;
#[cfg(test)]
mod scenarios;
mod signing;
mod status;
mod table;
mod token;
mod values;
mod verb;

pub use audit::record_json;
pub use globals::{GlobalArgs, OutputFormat};
pub use help::{EXAMPLES, parse};
pub use run::{run, usage_error};
pub use values::parse_duration;
pub use verb::CliCommand;
