//! Fuzzes [`conclave_fuzz::ttlv`].
#![cfg_attr(fuzzing, no_main)]

conclave_fuzz::program!(ttlv);
