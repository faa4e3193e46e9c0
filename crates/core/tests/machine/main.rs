//! The state machine, seen from outside. `script` is the only caller of `apply`; everything else is
//! written in its words.

#![allow(clippy::unwrap_used, clippy::panic, missing_docs)]

mod acceptance;
mod approval_reasons;
mod approvals;
mod audit;
mod backups;
mod boundaries;
mod bounds;
mod counts;
mod credentials;
mod deletion;
mod derived;
mod descriptions;
mod dice;
mod encodings;
mod examples;
mod grants;
mod identity;
mod imports;
mod instances;
mod isolation;
mod key_policies;
mod keys;
mod layered;
mod lifecycle;
mod lone_attacker;
mod machine;
mod members;
mod model_based;
mod mutants;
mod notices;
mod permissions;
mod permits;
mod precedence;
mod proofs;
mod random_ceremonies;
mod random_log;
mod replay;
mod requests;
mod restore;
mod script;
mod seal;
mod sessions;
mod timers;
mod usage;
mod wall_clocks;
