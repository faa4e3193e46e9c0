//! Fuzzes [`conclave_fuzz::manifests`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(manifests);
