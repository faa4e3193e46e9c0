//! `conclave migrate`: imports data that this release cannot open directly.

pub mod data;
pub mod vault;
