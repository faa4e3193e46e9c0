//! Fuzzes [`conclave_fuzz::cluster_files`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(cluster_files);
