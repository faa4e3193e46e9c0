//! Fuzzes [`conclave_fuzz::host_bundles`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(host_bundles);
