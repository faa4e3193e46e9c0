//! Checks on what peers send, since openraft trusts every member.

mod append_request;
mod log_consistency;
mod membership_change;
mod peer_misbehaviour;
pub(crate) mod snapshot;
mod timestamps;

use crate::local::LocalMember;
use crate::status::StatusReporter;
use crate::time::clock::ClusterClock;
use log_consistency::LogConsistency;
use parking_lot::Mutex;
use snapshot::PendingSnapshotCheck;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;

/// Validates the entries, timestamps and snapshots that peers send, and reports peers that misbehave.
pub(crate) struct PeerValidator {
    pub(crate) local: Arc<LocalMember>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) status: Arc<StatusReporter>,
    log_consistency: LogConsistency,
    /// The description and time of the most recently observed peer misbehaviour.
    last_misbehaviour: Mutex<Option<(String, Instant)>>,
    /// The newest snapshot received from a peer that no third member has confirmed yet.
    unconfirmed: watch::Sender<Option<PendingSnapshotCheck>>,
}

impl PeerValidator {
    pub(crate) fn new(status: Arc<StatusReporter>) -> Self {
        let (local, clock) = (status.local.clone(), status.clock.clone());
        let (log_consistency, last_misbehaviour, unconfirmed) = Default::default();
        Self { local, clock, status, log_consistency, last_misbehaviour, unconfirmed }
    }
}
