//! Fuzzes [`conclave_fuzz::key_search`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(key_search);
