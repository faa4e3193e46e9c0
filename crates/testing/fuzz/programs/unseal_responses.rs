//! Fuzzes [`conclave_fuzz::unseal_responses`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(unseal_responses);
