//! Fuzzes [`conclave_fuzz::kmip`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(kmip);
