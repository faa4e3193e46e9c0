//! Tests of invalid inputs. Each must change nothing, and produce an error that states the problem, the allowed values
//! and the next step.

mod access;
mod ciphertexts;
mod compromised_leader;
mod compromised_node;
mod invalid_input_table;
mod keys;
mod lifecycle;
mod peers;
mod saved;
mod server;
pub mod shares;
mod terminal;
