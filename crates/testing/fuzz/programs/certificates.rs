//! Fuzzes [`conclave_fuzz::certificates`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(certificates);
