//! Tests of the calls that return branch keys, the keys of single messages and index values.

mod approvals;
mod batches;
mod derivation;
mod lifecycle;
mod permissions;
mod world;
