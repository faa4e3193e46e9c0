//! Fuzz targets for requests, peer messages, secrets and files. `docs/development/testing.md#fuzzing` has the commands.
//!
//! A target takes any bytes and returns whether they were accepted. It must not panic, and some check that what they
//! accept survives a round trip. A fuzzer cannot guess checksums or signatures, so where a decoder goes on behind one,
//! its target tries each input twice: as it is, and with those recomputed.
//!
//! Tests: `.ci/test fuzz`.

#![allow(clippy::unwrap_used, clippy::panic)]
#![cfg_attr(test, allow(clippy::print_stdout))]

mod audit;
mod backups;
mod certificates;
mod ciphertexts;
mod connections;
mod input;
mod node_files;
mod requests;
mod secrets;
mod ssh;
mod text;

pub use audit::{audit_exports, audit_files};
pub use backups::{backups, ledgers};
pub use certificates::certificates;
pub use ciphertexts::{envelopes, saved_values, streams};
pub use connections::{
    connection_prefaces, peer_messages, sigv4, ttlv, unseal_responses, vault_responses,
};
pub use node_files::{identity_files, log_segments, old_records, records, snapshots};
pub use requests::{aws_kms, console, grpc, json, key_protect, kmip, transit};
pub use secrets::{key_files, key_search, private_keys, shares, tokens};
pub use ssh::ssh_signatures;
pub use text::{
    bundles, cluster_files, configuration, host_bundles, login, manifests, receipts, text,
};

/// Defines the `main` of a target's program.
#[macro_export]
macro_rules! program {
    ($target:ident) => {
        #[cfg(fuzzing)]
        libfuzzer_sys::fuzz_target!(|input: &[u8]| {
            $crate::$target(input);
        });

        #[cfg(not(fuzzing))]
        fn main() -> Result<(), &'static str> {
            Err("this program works only under `cargo fuzz`; use crates/testing/fuzz/run")
        }
    };
}

#[cfg(test)]
mod tests;
