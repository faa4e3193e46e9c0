//! End-to-end tests of interactive key ceremonies. `snapshots/` holds the expected terminal output.

mod custodian_names;
mod flood;
mod scripts;
mod transcript;
