//! Fuzzes [`conclave_fuzz::ssh_signatures`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(ssh_signatures);
