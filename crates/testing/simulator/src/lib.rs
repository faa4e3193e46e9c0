//! A deterministic simulator. It runs the production code of a node, from the API services down to the bytes in its
//! files, on a simulated network, disk, clock and entropy source. Each run uses one thread and one seed. Only the
//! client and peer transports are left out.
//!
//! A [`plan::SimulationPlan`] defines a run: the cluster, its clients, and the schedule of faults. The clients record their
//! requests and responses in a [`conclave_checker::history::History`]. The linearizability checkers and invariants verify that history
//! and the members' final states. The [`conclave_testkit::trace::Trace`] hashes every message, disk write and response,
//! so the same seed gives the same hash.
//!
//! Tests: `.ci/test simulator`.

#![allow(clippy::unwrap_used, clippy::panic)]

pub mod bucket_history;
pub mod cluster;
pub mod evidence;
pub mod feature_history;
pub mod invariants;
mod maintenance;
#[cfg(any(debug_assertions, feature = "measure"))]
pub mod measure;
pub mod nemesis;
pub mod net;
pub mod plan;
mod recorded_history;
pub mod recorder;
pub mod report;
pub mod run;
pub mod shrink;
mod site_probes;
pub mod workload;
#[cfg(test)]
mod years;
