//! The state machine itself: log entries, the list of commands, the function that applies them, and its outcomes.
//!
//! An entry takes this path:
//!
//! 1. `apply` checks its signature, its credential and its request ID, and finally writes the audit record.
//! 2. `execute` runs the key's due timers and checks the `permission`.
//! 3. `approval_gate` turns the command into a request if a policy covers it. The last vote runs it from there.
//! 4. The command's implementation of `rules` changes the state, through the `context`.

// Layer: records
pub mod command;
pub mod command_name;
pub mod consequences;
pub(crate) mod declaration;
mod manifest_command;
pub mod model;
pub mod outcome;

// Layer: rules
mod acceptance;
pub(crate) mod approval_gate;
pub(crate) mod command_facts;
pub mod command_signature;
pub(crate) mod context;
pub mod entry;
pub(crate) mod execute;
pub mod idempotency;
pub(crate) mod parts;
pub(crate) mod permission;
pub(crate) mod prelude;
pub(crate) mod rules;

// Layer: commands
pub(crate) mod commands;

// Layer: apply
pub mod apply;
pub mod dry_run;
pub mod rehearsal;
