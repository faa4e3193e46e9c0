//! Fuzzes [`conclave_fuzz::saved_values`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(saved_values);
