//! Fuzzes [`conclave_fuzz::login`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(login);
