//! Startup configuration and injected dependencies of a Raft member.

use crate::transport::messages::JoinSecret;
use conclave_core::health::alarms::Alarms;
use conclave_core::mutants::Mutant;
use conclave_core::ports::platform::Clock;
use conclave_core::ports::replica::{ApplyObserver, Member, PeerSealHandler};
use conclave_storage::{AuditLogFiles, Disk, FatalHook, LogOptions, Spawner};
use openraft::{Config, SnapshotPolicy};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use uuid::Uuid;

/// Startup configuration of a Raft member.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// Cluster name, as it appears in the node certificates.
    pub cluster_name: String,
    /// Id of the cluster that the data directory belongs to, or `None` if the node has not joined one.
    pub cluster_id: Option<Uuid>,
    /// Cluster id to use if this member bootstraps the cluster. The caller generates it randomly.
    pub new_cluster_id: Uuid,
    /// This node's identity: member id (generated with the data directory), label, advertised addresses and node key.
    pub member: Member,
    /// The members that form the cluster at its first start, this one included. A node that joins later looks for the
    /// cluster at these addresses, and may list a member at several.
    pub initial_members: Vec<InitialMember>,
    /// Whether to join an existing cluster. If so, this member waits to be admitted and never bootstraps one.
    pub joins: bool,
    /// Whether a damaged state file was moved aside, so that the state must be fetched from a peer.
    pub lost_state: bool,
    /// Whether the state was restored without members and this node is to become the first; see [`crate::restore::force_new_cluster`].
    pub is_forced_new: bool,
    /// The join token secret with which this node requests admission to a cluster that does not know it. A node
    /// that has one neither bootstraps a cluster nor helps to.
    pub join_secret: Option<JoinSecret>,
    /// The cluster that the join token names. The node joins no other.
    pub join_cluster: Option<Uuid>,
    /// Time between heartbeats of the leader.
    pub heartbeat: Duration,
    /// Lower end of the election timeout; the upper end is twice as long. A silent leader is replaced after half of it.
    pub election: Duration,
    /// Number of applied entries retained in the log. A member that lags further behind is sent a snapshot.
    pub log_kept: u64,
    /// Options for the log files. Their salt is replaced with [`RaftConfig::seed`].
    pub log: LogOptions,
    /// Random number for this process start (fixed in simulation). Seeds the election timeout jitter and distinguishes
    /// two starts with the same incarnation number.
    pub seed: u64,
    /// Version of the software, for `status`.
    pub version: String,
    /// Speed of cluster time relative to the wall clock.
    pub clock_rate: ClockRate,
    /// How long the wall clocks must agree before cluster time jumps to them after all machines were powered off.
    pub settle: Duration,
    /// The feature level that the software supports.
    pub feature_level: u32,
    /// Retention period of the control-plane audit log files.
    pub keep_changes: Duration,
    /// Size of the page cache of the state file.
    pub state_cache_bytes: usize,
}

/// Speed of cluster time relative to the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockRate {
    /// Real time. The node refuses a data directory whose cluster time has ever run at another rate.
    Real,
    /// Faster than real time by the given factor. For development only.
    Development(u32),
}

impl ClockRate {
    pub(crate) fn number(self) -> u32 {
        match self {
            Self::Real => 1,
            Self::Development(rate) => rate.max(1),
        }
    }
}

/// Default number of applied entries retained in the log. A member that was down for a minute under full load, or for
/// hours under light load, catches up from the log, which with many keys is cheaper than a snapshot. `LOG_SEGMENTS`
/// also bounds the log's size in bytes.
pub const LOG_KEPT: u64 = 250_000;

/// The log is purged in steps of `log_kept` divided by this number. Small steps do not stall appends.
const PURGES_PER_LOG: u64 = 8;

/// A member of the initial cluster, as listed in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// The member's node id.
    pub id: u32,
    /// The member's peer address, `host:port`.
    pub peer: String,
    /// The member's API address, `host:port`.
    pub api: String,
}

/// The dependencies injected into a Raft member: disk, threads, clock and hooks into the rest of the node.
#[derive(Clone)]
pub struct RaftDependencies {
    /// The data directory.
    pub disk: Arc<dyn Disk>,
    /// Spawns the threads that write to disk.
    pub spawner: Arc<dyn Spawner>,
    /// Called on an unrecoverable error to stop the node.
    pub fatal: FatalHook,
    /// Source of wall-clock and monotonic time.
    pub clock: Arc<dyn Clock>,
    /// Notified of every change to the state, so that caches can be updated.
    pub observer: Arc<dyn ApplyObserver>,
    /// Handles seal protocol messages from peers, signs commands and checks for revoked certificates.
    pub seal: Arc<dyn PeerSealHandler>,
    /// The node's active alarms.
    pub alarms: Arc<Alarms>,
    /// When the node's certificate expires, in milliseconds since the Unix epoch; 0: not known.
    pub certificate_over_ms: Arc<AtomicU64>,
    /// The node's audit log files.
    pub audit: AuditLogFiles,
    /// Called once, when the cluster id becomes known. Must persist the id before returning.
    pub on_cluster_id: Arc<dyn Fn(Uuid) -> std::io::Result<()> + Send + Sync>,
}

/// Maximum entries per append request, large enough that a lagging follower needs few round trips. The size in bytes is
/// bounded by [`BYTES_PER_APPEND`].
const ENTRIES_PER_APPEND: u64 = 256;

/// Maximum bytes of entries per append request, far below the frame limit. A larger entry is sent alone.
pub(crate) const BYTES_PER_APPEND: usize = 4 * 1024 * 1024;

/// Maximum batches of committed entries queued for the state machine: several minutes' worth. The entries themselves
/// stay in the log.
const STATE_MACHINE_QUEUE: u64 = 1 << 20;

impl RaftConfig {
    /// Returns whether this node was started with a join token.
    pub(crate) fn has_join_token(&self) -> bool {
        self.join_secret.is_some() && !Mutant::JoinerFoundsCluster.active()
    }

    /// Returns whether the join token allows a peer's cluster. It never allows `None`, a cluster that is yet to form.
    pub(crate) fn may_join(&self, cluster: Option<Uuid>) -> bool {
        let is_named = |id| self.join_cluster.is_none_or(|named| named == id);
        !self.has_join_token() || cluster.is_some_and(is_named)
    }

    /// Builds the openraft configuration.
    pub(crate) fn library(&self) -> Config {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Config {
            cluster_name: self.cluster_name.clone(),
            heartbeat_interval: millis(self.heartbeat),
            election_timeout_min: millis(self.election),
            election_timeout_max: millis(self.election) * 2,
            install_snapshot_timeout: 60_000,
            max_payload_entries: ENTRIES_PER_APPEND,
            // A snapshot here only marks the index up to which the log may be purged. The state file holds the data,
            // and a snapshot file is written only when a peer needs one.
            snapshot_policy: SnapshotPolicy::LogsSinceLast((self.log_kept / PURGES_PER_LOG).max(1)),
            // The supervisor and the erasure passes trigger purges.
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: self.log_kept.saturating_mul(2),
            enable_pre_vote: Some(true),
            // Use a very large queue so that the Raft task never blocks on the state machine.
            state_machine_channel_size: Some(STATE_MACHINE_QUEUE),
            // On by default. A restarted leader would campaign at once, although it is sealed and the others are not.
            enable_leader_restore: Some(false),
            ..Config::default()
        }
    }
}

/// Maximum unacknowledged entries in flight to one peer: four full append requests.
pub(crate) const MAX_ENTRIES_IN_FLIGHT: usize = 1_024;
