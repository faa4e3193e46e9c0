//! The client-facing services, which authenticate, authorize, propose or read, and render responses. Also the node's
//! side of the seal: ceremonies, key hand-over and the keys that an unsealed node holds.
//!
//! A request becomes a [`call::CallContext`] (credential, deadline, minimum index). A read barrier yields the single view
//! against which it is authorized ([`read_point`], [`key_use`]), and only authorized calls reach the keys
//! ([`unwrapped_keys`]). A mutation becomes a command ([`mutate`]) that the state machine authorizes again. Replication
//! is behind [`conclave_core::replica::Replica`]; this crate does not depend on Raft.
//!
//! Deliberately absent: sockets, TLS, files, clocks and entropy sources.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod accept_time;
mod config;
mod confirm_restore;
mod courier;
mod diagnose;
mod error;
mod identity;
mod issuers;
mod journaled;
mod json;
mod readiness;
mod services;

mod access;
mod advice;
mod approvals;
mod audit;
mod backup;
mod batch;
mod bench;
mod boundary;
mod call;
mod credential;
mod crypto;
mod deadline;
mod events;
mod gate;
mod handlers;
mod health;
mod hot;
mod instances;
mod key_use;
mod keys;
mod last_token;
mod limits;
mod lookout;
mod members;
mod metrics;
mod mutate;
mod notices;
mod observer;
mod operator;
mod page;
mod prover;
mod quota;
mod rate_limit;
mod read_point;
mod render;
mod reports;
mod rotations;
mod rounds;
mod seal;
mod seal_state;
mod status;
mod tally;
mod unwrapped_keys;
mod validate;
mod visibility;
mod watch;

#[cfg(test)]
mod testing;

pub use audit::AuditStorage;
pub use backup::{
    BackupManager, BackupPosition, BackupPruningPreview, BackupStep, FullBackup, WrittenBackup,
};
pub use config::{ApiConfig, BlockedNodeIds, TlsReloadHook};
pub use courier::{
    MailNotification, NotificationTransport, NotificationTransportHandle, WebhookRequest,
};
pub use diagnose::{DiagnosticFinding, FindingSeverity, HostCheckHook};
pub use error::{ApiError, too_many_in_flight};
pub use identity::{CertificateIdentity, ConnectionAuthState, PeerIdentity, network_of};
pub use issuers::FetchIssuerKeys;
pub use json::{HttpFrontend, is_grpc_request};
pub use readiness::NotReady;
pub use services::{NodeComponents, Services};
pub use validate::is_safe_url;
