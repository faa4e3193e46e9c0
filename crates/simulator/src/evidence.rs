//! What is known of a run when it is judged.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::audit::AuditRecord;
use conclave_core::ids::KeyId;
use conclave_core::records::MemoryRecords;

use super::history::{History, KeyNo, TokenNo};
use super::plan::Plan;
use super::recorder::Guarded;
use conclave_testkit::trace::Micros;

/// Everything that the invariants look at.
#[derive(Debug)]
pub struct Evidence {
    /// The run.
    pub plan: Plan,
    /// When the cluster was unsealed for the first time: faults are counted from here.
    pub ready: Micros,
    /// When faults ended.
    pub healed: Micros,
    /// When the run ended.
    pub ended: Micros,
    /// What clients asked and were answered.
    pub history: History,
    /// The ids of the workload's keys, as far as a client has learned them.
    pub keys: BTreeMap<KeyNo, KeyId>,
    /// The ids of its short-lived keys, as far as a client has learned them.
    pub short: BTreeMap<KeyNo, KeyId>,
    /// Keys whose deletion takes two, and who wants it.
    pub guarded: BTreeMap<KeyId, Guarded>,
    /// Each life of each node, in the order in which they began.
    pub lives: Vec<LifeRecord>,
    /// The members at the end, those that stay down left out.
    pub ends: Vec<MemberEnd>,
    /// State digests as the members gave them during the run: by index, who said what.
    pub digests: BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>>,
    /// Who sent appends as the leader of a term: by term, member ids.
    pub leaders: BTreeMap<u64, BTreeSet<u64>>,
    /// What was tried after the heal, and whether it worked.
    pub probes: Vec<Probe>,
    /// What clients saw that can never be: a wrong plaintext, an answer that does not fit.
    pub absurd: Vec<String>,
    /// Operations of the data plane that were answered without a record.
    pub unrecorded: Vec<String>,
    /// Uses of keys that nodes have granted and recorded.
    pub uses_of_keys: u64,
    /// The latest time that the wall clocks of a majority of the voters have ever shown.
    pub reached_ms: u64,
    /// Panics of tasks, each with its place.
    pub panics: Vec<String>,
    /// Answered encryptions with keys that have a usage limit, by key and version.
    pub encryptions: BTreeMap<(KeyId, u32), u64>,
    /// The final check of a plan with renewals.
    pub after_renewals: Option<AfterRenewals>,
    /// The restore at the end of a plan with backups, or why it failed.
    pub restored: Option<Result<Restored, String>>,
}

/// What worked in a cluster that was restored from the newest backup.
#[derive(Debug)]
pub struct Restored {
    /// The index of the last log entry in the backup.
    pub backup_index: u64,
    /// The node from which the newest ledger came.
    pub ledger_of: u32,
    /// The attempts to decrypt.
    pub decryptions: Vec<Decryption>,
    /// The guest tokens that were accepted.
    pub working_tokens: BTreeSet<TokenNo>,
}

/// What worked after the run and one more loss of power.
#[derive(Debug, Default)]
pub struct AfterRenewals {
    /// Every set of shares that the custodians have received.
    pub sets: Vec<ShareSet>,
    /// The epochs of the sets that unsealed the cluster.
    pub unsealing: Vec<u32>,
    /// The attempts to decrypt afterwards.
    pub decryptions: Vec<Decryption>,
}

/// What the custodians have done with one set of shares.
#[derive(Clone, Debug, Default)]
pub struct ShareSet {
    /// Its epoch.
    pub epoch: u32,
    /// Indexes of the shares for which a proof may have reached the cluster.
    pub proofs_sent: BTreeSet<u8>,
    /// Indexes of the shares whose proof the cluster has acknowledged.
    pub proofs_acknowledged: BTreeSet<u8>,
}

/// The attempts to decrypt one ciphertext. An error is the reason of the refusal.
#[derive(Clone, Debug)]
pub struct Decryption {
    /// The key that encrypted it.
    pub key: KeyId,
    /// The version of that key.
    pub version: u32,
    /// The result before anybody changed a key.
    pub at_once: Result<(), String>,
    /// The result after a Manager tried to make the key and the version usable.
    pub after_enabling: Result<(), String>,
}

/// One life of a node: from a start to an end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LifeRecord {
    /// The node.
    pub node: u32,
    /// When it began to start.
    pub started: Micros,
    /// How it ended, and when; `None`: it lives.
    pub ended: Option<(Micros, LifeEnd)>,
}

/// How a life ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifeEnd {
    /// The nemesis cut the power.
    Crashed,
    /// The nemesis stopped it in order.
    Stopped,
    /// It ended itself, or could not start: why. `excused`: its disk had been made to fail.
    Fatal {
        /// What it said.
        reason: String,
        /// Whether the nemesis had given it cause.
        excused: bool,
    },
}

/// A member at the end of a run.
#[derive(Debug)]
pub struct MemberEnd {
    /// The node.
    pub node: u32,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Its digest of the state after the index that all have reached.
    pub digest: Option<String>,
    /// All of its records.
    pub records: MemoryRecords,
    /// What it has written of its audit chain into files.
    pub changes: Vec<AuditRecord>,
}

/// Something that must work once faults have ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// What.
    pub what: String,
    /// What went wrong; `None`: it worked.
    pub failure: Option<String>,
}
