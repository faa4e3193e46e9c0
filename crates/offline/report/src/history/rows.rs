//! The rows of a history. They name principals, keys and instances by ID, because no hash covers their present names.

use super::exception::Exception;
use super::period::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// One row of a history. It serializes as its content alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Row {
    /// Something that needs the auditor's attention, or that the records cannot show.
    Exception(Exception),
    /// The holders of the shares from some time on.
    Custody(Custody),
    /// A ceremony or a drill.
    Ceremony(Ceremony),
    /// A stretch of the timeline of approval policies.
    Policy(PolicySpan),
    /// A step that deletes something, or takes a deletion back.
    Deletion(Action),
    /// An export of key material under an approval policy.
    Export(Action),
    /// A command that gives access.
    Grant(Action),
    /// A command or a timer that creates a key, or changes its material, its state or how it can be used.
    KeyChange(Action),
    /// A command that takes access away.
    Revocation(Action),
    /// A command that changes which machines hold the keys.
    NodeChange(Action),
    /// A command that bypassed approvers or a safety check.
    Override(Action),
    /// Any other command that was approved, or that set the approval policy of a key.
    Approved(Action),
    /// The purge of a key.
    Purge(Purge),
}

/// A command or a timer that took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Action {
    /// The number of its record.
    pub record: u64,
    /// When it ran.
    pub at: Time,
    /// Its name in the audit log.
    pub action: String,
    /// The instance in which it acted.
    pub instance: Option<Uuid>,
    /// The key on which it acted.
    pub key: Option<Uuid>,
    /// Who asked for it; `None` for timers, custodians and operator certificates.
    pub requester: Option<Uuid>,
    /// The principals who approved it, without the requester.
    pub approvers: Vec<Uuid>,
    /// Whether custodians stood in for the approvers.
    pub by_custodians: bool,
    /// The ID of its approval request.
    pub approval: Option<Uuid>,
    /// Whether the approvals were signed.
    pub signed: bool,
    /// Whether the requester signed too.
    pub requester_signed: bool,
    /// Those who signed with a passkey, and so trusted a node to show what they signed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passkey_signers: Vec<Uuid>,
    /// The requester's reason. This is a user's text.
    pub reason: Option<String>,
    /// The record's other facts, such as `role` and `principal`. They can contain users' text.
    pub details: BTreeMap<String, String>,
}

/// A share and its holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Custodian {
    /// The number of the share.
    pub share: u8,
    /// The holder's name at that time. This is a user's text.
    pub name: Option<String>,
    /// Whether the name is only the holder's own claim, because the share was issued without one.
    pub self_declared: bool,
}

/// The holders of the shares, at the start of the period or after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Custody {
    /// The number of the record that shows them.
    pub record: u64,
    /// The time of the change, or the start of the period.
    pub from: Time,
    /// The epoch of the shares.
    pub epoch: u32,
    /// How many shares a ceremony needs.
    pub threshold: u8,
    /// Every share.
    pub custodians: Vec<Custodian>,
}

/// A ceremony or a drill that has a record in the period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ceremony {
    /// The number of its first record.
    pub record: u64,
    /// What it was for.
    pub kind: CeremonyKind,
    /// Its ID, if it has one.
    pub id: Option<Uuid>,
    /// The time of its first record.
    pub started: Time,
    /// The time of its last record.
    pub ended: Time,
    /// How it ended.
    pub outcome: Outcome,
    /// The command that started it, if a principal did.
    pub started_by: Option<Box<Action>>,
    /// The principal who cancelled it or forced its end.
    pub ended_by: Option<Uuid>,
    /// Why it was started. This is a user's text.
    pub reason: Option<String>,
    /// The last reason that was given for objecting to it, cancelling it or forcing its end. This is a user's text.
    pub end_reason: Option<String>,
    /// The epoch of the shares that took part.
    pub epoch: Option<u32>,
    /// The custodians who took part, in the order in which they acted.
    pub custodians: Vec<Custodian>,
    /// The custodians who objected to it or cancelled it.
    pub objectors: Vec<Custodian>,
    /// The holders of the shares that it issued. For an unfinished rekey, those who have proved their new share.
    pub new_custodians: Vec<Custodian>,
    /// Further facts, such as the goal of a recovery. They can contain users' text.
    pub details: BTreeMap<String, String>,
}

/// What a ceremony or a drill was for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CeremonyKind {
    /// Creating the root key and its first shares.
    Init,
    /// Sealing the cluster.
    Seal,
    /// Unsealing the cluster.
    Unseal,
    /// Replacing the shares.
    Rekey,
    /// Replacing the wrapping key.
    WrappingKeyRotation,
    /// Recovering an Administrator, approvers or missing approvals.
    Recovery,
    /// Letting a device unseal the nodes.
    EnableAutoUnseal,
    /// Ending that permission.
    DisableAutoUnseal,
    /// A node unsealed itself with the device.
    AutoUnseal,
    /// A share drill in which the custodian also put a name to the share.
    Acknowledgement,
    /// A custodian proved possession of a share.
    ShareDrill,
    /// A drill of the loss of a site, or of a restore.
    SiteDrill,
}

/// How a ceremony ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It reached its goal.
    Completed,
    /// A custodian or a principal stopped it.
    Cancelled,
    /// It expired, lost its purpose, or was superseded by another ceremony or a restore.
    Abandoned,
    /// The records end while it is running.
    Unfinished,
}

/// A time during which the approval policy of the cluster or of an instance did not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicySpan {
    /// The instance; `None` for the cluster, whose policy also applies in every instance.
    pub instance: Option<Uuid>,
    /// Its start, at the earliest that of the period.
    pub from: Time,
    /// Its end, at the latest that of the period.
    pub until: Time,
    /// The policy.
    pub policy: PolicyState,
    /// The command that started the span, if it ran in the period.
    pub set_by: Option<Box<Action>>,
}

/// What the records say about an approval policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum PolicyState {
    /// The records do not show whether there was one.
    Unknown,
    /// There was none.
    None,
    /// This one was in force.
    InForce {
        /// The name of its preset, or the actions that it covers, separated by commas.
        covers: String,
        /// How many principals must agree, including the requester.
        quorum: u8,
        /// The role of the approvers.
        role: String,
        /// Whether approvals must be signed.
        signed: bool,
        /// Whether they must be signed with security keys.
        security_keys: bool,
        /// Whether passkeys can sign them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        passkeys: bool,
        /// The groups that must each supply an approver.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        groups: Vec<String>,
        /// How long a request stays open, in seconds.
        request_life_s: u64,
    },
}

/// The purge of a key. The deletion with the same record has its requester, approvers and reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purge {
    /// The number of its record.
    pub record: u64,
    /// When it ran.
    pub at: Time,
    /// The key's instance.
    pub instance: Option<Uuid>,
    /// The key.
    pub key: Uuid,
    /// Whether the key's earlier audit records are removed too.
    pub drops_history: bool,
    /// The first receipt of each node that covers the purge.
    pub receipts: Vec<Receipt>,
    /// The nodes that had given no receipt by the end of the period, for their present disk or a former one.
    pub missing_nodes: Vec<u32>,
    /// The nodes whose former disks need no receipt, because two people have stated that they were destroyed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destroyed_nodes: Vec<u32>,
}

/// A node's confirmation that it has erased a key from its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The node.
    pub node: u32,
    /// The number of the record that has the receipt's signature.
    pub record: u64,
    /// The time of that record.
    pub at: Time,
}
