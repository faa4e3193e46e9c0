//! `conclave migrate`: bringing data that this release cannot open directly into a cluster.

pub mod data;
