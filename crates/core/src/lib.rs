//! The replicated state machine of Conclave: pure, deterministic, without I/O.
//!
//! One function, [`apply::apply`], mutates replicated state. Its inputs are the records of the state (behind the trait
//! [`records::Records`]) and a log entry. Its outputs are the changed records, an [`outcome::Applied`] result and the
//! list of touched records.
//!
//! Deliberately absent: clocks, entropy, hash maps, ciphers and I/O of any kind. The only cryptography is hashing and
//! signature verification. Time, ids and wrapped material arrive inside log entries.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod access;
pub mod alarms;
pub mod anew;
pub mod apply;
pub mod approvals;
pub mod audit;
pub mod backup;
mod bindings;
mod caller;
pub mod canonical;
pub mod codec;
pub mod command;
pub mod credentials;
pub mod digest;
pub mod entry;
pub mod facts;
pub mod features;
mod grant;
pub mod ids;
pub mod instances;
pub mod issuers;
pub mod journal;
mod keys;
pub mod lifecycle;
pub mod limits;
pub mod member;
pub mod model;
pub mod mutants;
pub mod notices;
mod operation;
pub mod outcome;
mod principals;
pub mod proof;
pub mod records;
mod recovery;
mod renewal;
pub mod replica;
pub mod request_memory;
pub mod restore;
pub mod rewrap;
pub mod roles;
mod rules;
pub mod seal;
pub mod seams;
mod stamp;
pub mod state;
mod step;
pub mod timers;
pub mod topic;
pub mod usage;
pub mod view;
mod wrapped;
