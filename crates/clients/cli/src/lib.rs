//! The commands of the `conclave` CLI, one module per command group. [`program::client`] makes the client
//! program of them. The full program, in `conclave-server`, adds `server`, `dev`, `kms-plugin` and `bench`.
//!
//! Only the result goes to stdout; progress, warnings and errors go to stderr. With `-o json`, exactly one JSON value
//! is printed on stdout, even if the command fails.
//!
//! Tests: `.ci/test cli`.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod access;
mod approvals;
mod command;
mod command_line;
mod erasure;
mod error;
mod error_advice;
mod events;
pub mod extension;
pub mod fuzzing;
pub mod globals;
pub mod help;
mod instances;
mod io;
mod keys;
pub mod kmip;
mod login;
mod lost_secret;
pub mod manual;
pub mod pki;
mod profiles;
pub mod program;

mod audit;
mod crypto;
mod manifest;
mod migrate;
pub mod offline;
mod operator;
pub mod options;
pub mod run;
mod setup;
mod status;
#[cfg(test)]
mod tests;
mod toml_file;

pub use access::signing_key_file::generate_signing_key;
pub use approvals::policy::approval_presets;
pub use command::CliCommand;
pub use globals::GlobalArgs;
pub use io::age_identity_file::{age_advice, read_age_identities};
pub use io::output::OutputFormat;
pub use run::Invocation;
