//! Tests of invalid inputs. Each must change nothing, and produce an error that states the problem, the allowed values
//! and the next step.

mod access;
mod ciphertexts;
mod keys;
mod lifecycle;
mod peers;
mod server;
pub mod shares;
mod table;
mod takeover;
mod terminal;
mod thief;
