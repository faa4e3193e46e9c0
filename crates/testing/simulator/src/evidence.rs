//! The data collected during a run for the invariant checks.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::audit::model::AuditRecord;
use conclave_core::ids::KeyId;
use conclave_core::keys::operation::Operation;
use conclave_core::state::record_store::MemoryRecords;

use super::bucket_history::BucketHistory;
use super::feature_history::FeatureHistories;
use super::plan::{ApprovalStep, SimulationPlan};
use super::recorder::{AcknowledgedCall, DualControlDeletionCase};
use conclave_checker::history::{History, KeyNo, TokenNo};
use conclave_testkit::trace::Micros;

/// Numbers of key uses, by key, version and operation.
pub type UseCounts = BTreeMap<(KeyId, u32, Operation), u64>;

/// The number of successful requests for each RPC that was sent, by HTTP path.
pub type CallCounts = BTreeMap<&'static str, u64>;

/// Everything recorded about a run: the input to the invariant checks.
#[derive(Debug)]
pub struct RunEvidence {
    /// The plan of the run.
    pub plan: SimulationPlan,
    /// When the cluster was first unsealed. Fault times are relative to this moment.
    pub ready: Micros,
    /// When fault injection stopped and all faults were healed.
    pub healed: Micros,
    /// When the run ended.
    pub ended: Micros,
    /// The clients' requests and responses.
    pub history: History,
    /// The acknowledged changes of the clients that draw from the table of calls.
    pub acknowledged_calls: Vec<AcknowledgedCall>,
    /// The requests of all clients between `ready` and `healed`.
    pub calls_under_faults: CallCounts,
    /// The IDs of the workload's keys, where a client has learned them.
    pub keys: BTreeMap<KeyNo, KeyId>,
    /// The IDs of the workload's short-lived keys, where a client has learned them.
    pub short: BTreeMap<KeyNo, KeyId>,
    /// The keys whose deletion requires a second person's approval, each with how its deletion was attempted.
    pub guarded: BTreeMap<KeyId, DualControlDeletionCase>,
    /// Every incarnation (start to stop) of every node, in start order.
    pub lives: Vec<IncarnationRecord>,
    /// The final state of each member, except members that stay down.
    pub ends: Vec<MemberFinalState>,
    /// State digests reported during the run, as log index to digest to reporting nodes.
    pub digests: BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>>,
    /// For each term, the IDs of the members that sent append requests as its leader.
    pub leaders: BTreeMap<u64, BTreeSet<u64>>,
    /// The results of the liveness probes that ran after all faults were healed.
    pub probes: Vec<LivenessProbeResult>,
    /// Impossible responses that clients received, such as a wrong plaintext.
    pub absurd: Vec<String>,
    /// Data-plane operations that succeeded without an audit record.
    pub unrecorded: Vec<String>,
    /// The key uses that the nodes have granted and audited.
    pub uses_of_keys: UseCounts,
    /// The latest time that the wall clocks of a majority of the voters have ever shown.
    pub reached_ms: u64,
    /// The panics of tasks, each with its source location.
    pub panics: Vec<String>,
    /// Number of successful encryptions with keys that have a usage limit, by key and version.
    pub encryptions: BTreeMap<(KeyId, u32), u64>,
    /// The result of the final check, if the plan has rekeys or wrapping-key rotations.
    pub after_renewals: Option<RenewalCheckResults>,
    /// The restore at the end of a plan with backups, or why it failed.
    pub restored: Option<Result<RestoreCheckResults, String>>,
    /// What the scans of the disks found after each erasure receipt.
    pub erasure: ErasureScans,
    /// The histories of narrowed bindings, grants, logins, objects and `WatchKeys`.
    pub features: FeatureHistories,
    /// The witnesses that were unsealed at some time.
    pub unsealed_witnesses: BTreeSet<u32>,
    /// The changes and faults of the bucket.
    pub bucket: BucketHistory,
    /// The restore at the end of a plan with a bucket, or why it failed.
    pub restored_from_bucket: Option<Result<RestoreCheckResults, String>>,
    /// The results of the probes of sites, join tokens and claims.
    pub sites: SiteProbeResults,
    /// What the delayed approvals have done.
    pub late_approvals: LateApprovalHistory,
}

/// The course of a [`crate::plan::LateApprovalPlan`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LateApprovalHistory {
    /// Whether each node had a site of its own.
    pub has_sites: bool,
    /// Each step, including unplanned repairs, with the cluster after it.
    pub steps: Vec<(ApprovalStep, ClusterObservation)>,
    /// The nodes whose change still waits after the last repair, with the reason in the status.
    pub waiting: BTreeMap<u32, String>,
    /// Why the steps could not be completed.
    pub failure: Option<String>,
}

/// The true condition of the nodes, which the simulator reads without asking the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterObservation {
    /// Raft's voters.
    pub voters: BTreeSet<u32>,
    /// The nodes that run.
    pub up: BTreeSet<u32>,
    /// The nodes that have the wrapping keys.
    pub unsealed: BTreeSet<u32>,
    /// The node IDs of witnesses.
    pub witnesses: BTreeSet<u32>,
    /// Whether the key's deletion has begun.
    pub is_key_deleted: bool,
    /// The key's `deletion_allowed`.
    pub is_deletion_allowed: bool,
}

/// What an operator has found on the healed cluster.
#[derive(Debug, Default)]
pub struct SiteProbeResults {
    /// One outage of each site.
    pub outages: Vec<SiteOutage>,
    /// Why leadership has not returned to the preferred site.
    pub misplaced_leader: Option<String>,
    /// What went wrong when a destroyed site came back with join tokens.
    pub failed_rejoin: Option<String>,
    /// What went wrong while the cluster was claimed.
    pub mishandled_claim: Option<String>,
}

/// A period in which one site was cut off.
#[derive(Debug, Default)]
pub struct SiteOutage {
    /// The name of the site.
    pub site: String,
    /// What the status had said about its loss.
    pub forecast: String,
    /// Whether the other sites have committed a change.
    pub has_served: bool,
}

/// The results of scanning the nodes' disks for key material that their receipts cover.
#[derive(Clone, Debug, Default)]
pub struct ErasureScans {
    /// The number of pieces of wrapped material that a disk was searched for, summed over all receipts.
    pub searched: usize,
    /// Describes each piece that was found.
    pub found: Vec<String>,
    /// The number of passes that were interrupted on purpose.
    pub interrupted: usize,
}

/// The results of probing a cluster that was restored from the newest backup.
#[derive(Debug)]
pub struct RestoreCheckResults {
    /// The index of the last log entry in the backup.
    pub backup_index: u64,
    /// The node that supplied the newest revocation log for the restore. For the bucket, any running node.
    pub ledger_of: u32,
    /// The decryption attempts on the restored cluster.
    pub decryptions: Vec<DecryptProbeResults>,
    /// The guest tokens that were accepted.
    pub working_tokens: BTreeSet<TokenNo>,
}

/// The results of the final check after rekeys or wrapping-key rotations, following one more power loss.
#[derive(Debug, Default)]
pub struct RenewalCheckResults {
    /// Every set of shares that the custodians have received.
    pub sets: Vec<ShareProofSubmissions>,
    /// The epochs of the sets that unsealed the cluster.
    pub unsealing: Vec<u32>,
    /// The decryption attempts after the cluster was unsealed again.
    pub decryptions: Vec<DecryptProbeResults>,
}

/// A record of the proofs of possession that the custodians submitted for one set of shares.
#[derive(Clone, Debug, Default)]
pub struct ShareProofSubmissions {
    /// The epoch of the share set.
    pub epoch: u32,
    /// Indexes of the shares that a node has accepted for an unseal or a renewal, in that order.
    pub shares_accepted: Vec<u8>,
    /// Indexes of the shares for which a proof may have reached the cluster.
    pub proofs_sent: BTreeSet<u8>,
    /// Indexes of the shares whose proof the cluster has acknowledged.
    pub proofs_acknowledged: BTreeSet<u8>,
}

/// The results of two attempts to decrypt one ciphertext. An error holds the rejection reason.
#[derive(Clone, Debug)]
pub struct DecryptProbeResults {
    /// The key that produced the ciphertext.
    pub key: KeyId,
    /// The key version that produced the ciphertext.
    pub version: u32,
    /// The result of the first attempt, before any key was re-enabled.
    pub at_once: Result<(), String>,
    /// The result after a Manager tried to make the key and the version usable.
    pub after_enabling: Result<(), String>,
}

/// The record of one incarnation of a node, from its start until it stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IncarnationRecord {
    /// The node's ID.
    pub node: u32,
    /// When the node began starting up.
    pub started: Micros,
    /// When and how the incarnation ended, or `None` if it is still running.
    pub ended: Option<(Micros, NodeStopReason)>,
}

/// How an incarnation of a node ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeStopReason {
    /// The nemesis cut the power.
    Crashed,
    /// The nemesis shut the node down gracefully.
    Stopped,
    /// The node stopped on a fatal error, or failed to start.
    Fatal {
        /// The node's error message.
        reason: String,
        /// Whether an injected fault, such as a disk failure, justifies the error.
        excused: bool,
    },
}

/// The state of a member at the end of a run.
#[derive(Debug)]
pub struct MemberFinalState {
    /// The member's node ID.
    pub node: u32,
    /// Index of the last applied entry.
    pub applied: u64,
    /// The member's state digest at the log index that all members have reached.
    pub digest: Option<String>,
    /// All records in the member's state machine.
    pub records: MemoryRecords,
    /// The control-plane audit records that the member has written to files.
    pub changes: Vec<AuditRecord>,
}

/// The result of a liveness probe: an operation that must succeed once all faults are healed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LivenessProbeResult {
    /// A description of the probed operation.
    pub what: String,
    /// Why the probe failed, or `None` if it succeeded.
    pub failure: Option<String>,
}
