//! What a cluster of real processes must do, whole and broken.

mod approvals;
mod audit;
mod audit_contents;
mod audit_files;
mod backup;
mod bounds;
mod certificates;
mod counts;
mod dev;
mod example;
mod files;
mod health;
pub mod hierarchy;
mod identity;
mod imports;
pub mod members;
mod metrics;
mod permissions;
mod quorum;
mod repair;
mod restarts;
mod secrets;
mod sinks;
mod startup;
mod stories;
mod tenant_policies;
mod uses;
