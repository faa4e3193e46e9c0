//! What a refused request has changed, and what it has left in the audit log.

use super::world::World;
use conclave_core::approvals::{ApprovalRecord, ApprovalState};
use conclave_core::audit::journal::AuditOutcome;
use conclave_core::codec::decode;
use conclave_core::ids::KeyId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::apply::apply;
use conclave_core::machine::command::Command;
use conclave_core::machine::model::MachineRecord;
use conclave_core::state::digest::StateDigest;
use conclave_core::state::record_store::{MemoryRecords, RecordsRead, Table};
use conclave_core::state::{MACHINE, State};
use std::collections::BTreeSet;

/// The tables with audit records, histories, events and idempotency records. All others are compared.
const LOGS: [Table; 11] = [
    Table::Audit,
    Table::Changes,
    Table::ChangeSegments,
    Table::History,
    Table::Events,
    Table::Requests,
    Table::RequestOrder,
    Table::OrderedRequests,
    Table::RequestSegments,
    Table::Memories,
    Table::MemoryEnds,
];

/// The replicated state before a request.
pub struct Snapshot {
    records: MemoryRecords,
    digest: StateDigest,
    pub index: u64,
}

impl Snapshot {
    /// Also empties the node's audit logs.
    pub fn take(world: &World) -> Snapshot {
        world.node.refusals.take();
        world.node.cluster.nodes[0].journal.take();
        let (records, digest, index) = world.node.cluster.newest();
        Snapshot { records, digest, index }
    }

    /// Returns the names of the commands since the snapshot.
    pub fn commands(&self, world: &World) -> Vec<String> {
        let entries = world.node.cluster.entries_after(self.index);
        entries.iter().map(|(_, entry)| entry.proposal.command.name().to_owned()).collect()
    }

    /// Counts the commands since the snapshot, without those that account for the use of a key.
    pub fn steps(&self, world: &World) -> usize {
        let entries = world.node.cluster.entries_after(self.index);
        entries.iter().filter(|(_, entry)| !accounts_for_use(&entry.proposal.command)).count()
    }

    /// Returns the actions of the change records and of the refusals since the snapshot.
    pub fn audited_actions(&self, world: &World) -> BTreeSet<String> {
        let uses = world.node.cluster.nodes[0].journal.take();
        let records = world.node.refusals.take().into_iter().chain(uses);
        let refused = records.filter(|record| record.verdict != AuditOutcome::Ok);
        refused.map(|record| record.names().0.to_owned()).chain(self.commands(world)).collect()
    }

    /// Returns the tables that differ from the snapshot in more than a refused request may change.
    ///
    /// A request that `waits` for approval may open a request or add its vote to one. That stores its list of keys, and
    /// reserves the material that it imports. With `stages_key`, it may also create the key to which its approval
    /// request refers.
    pub fn changes(&self, world: &World, waits: bool, stages_key: bool) -> BTreeSet<Table> {
        if world.node.cluster.index() == self.index {
            return BTreeSet::new();
        }
        let (before, after) = (self.with_attempted_uses(world), world.node.cluster.newest().0);
        let staged = if stages_key { staged_key(&self.records, &after) } else { None };
        let is_staged = |table, key: &[u8], new: &[u8]| {
            staged.is_some_and(|id| {
                matches!(table, Table::InstanceCounts | Table::Rings)
                    || mentions(key, id)
                    || (table == Table::Aliases && mentions(new, id))
            })
        };
        let mut changed = BTreeSet::new();
        for (table, key, _) in before.iter().chain(after.iter()).filter(|it| !LOGS.contains(&it.0))
        {
            let is_permitted = match (table, before.get(table, key), after.get(table, key)) {
                (_, old, new) if old == new => true,
                (_, _, Some(new)) if is_staged(table, key, &new) => true,
                (Table::Approvals | Table::ApprovalsOf | Table::ApprovalEnds, None, Some(_)) => {
                    waits
                }
                (Table::BulkKeys | Table::ImportFingerprints, None, Some(_)) => {
                    waits && belongs_to_open_request(&after, table, key)
                }
                (Table::Approvals, Some(old), Some(new)) => waits && is_vote(&old, &new),
                (Table::Keys, Some(old), Some(new)) => key_settings(&old) == key_settings(&new),
                (Table::Meta, Some(old), Some(new)) if key == MACHINE => {
                    cluster_settings(&old) == cluster_settings(&new)
                }
                _ => false,
            };
            changed.extend((!is_permitted).then_some(table));
        }
        changed
    }

    /// Returns the snapshot with the commands that account for an attempt to use a key. A node spends an approval or a
    /// reserved use before it touches the key, because the attempt itself reveals something, whatever its result.
    fn with_attempted_uses(&self, world: &World) -> MemoryRecords {
        let (mut records, mut digest) = (self.records.clone(), self.digest);
        for (index, entry) in world.node.cluster.entries_after(self.index) {
            if accounts_for_use(&entry.proposal.command) {
                apply(&mut records, &mut digest, index, &entry);
            }
        }
        records
    }
}

fn accounts_for_use(command: &Command) -> bool {
    matches!(command, Command::UseKey(_) | Command::ReserveUses(_) | Command::RotateAtLimit(_))
}

/// Whether an audit action only reads metadata.
pub fn is_lookup(action: &str) -> bool {
    let is_read = action == "Status" || action.starts_with("List") || action.starts_with("Get");
    is_read && !matches!(action, "GetPublicKey" | "GetImportParams")
}

/// Returns a new, enabled key to which an open approval request refers.
fn staged_key(before: &MemoryRecords, after: &MemoryRecords) -> Option<KeyId> {
    let requests = State(after).approvals(None, usize::MAX);
    let keys = after.iter().filter(|it| it.0 == Table::Keys && before.get(it.0, it.1).is_none());
    keys.map(|it| decode::<KeyRecord>(it.2).unwrap())
        .filter(|key| key.state == KeyState::Enabled)
        .map(|key| key.id)
        .find(|id| {
            requests.iter().any(|it| it.state == ApprovalState::Open && mentions(&it.command, *id))
        })
}

/// Whether a row is the list of an open bulk request, or the fingerprint of material that an open request imports.
fn belongs_to_open_request(records: &MemoryRecords, table: Table, key: &[u8]) -> bool {
    let requests = State(records).approvals(None, usize::MAX);
    let mut open = requests.iter().filter(|it| it.state == ApprovalState::Open);
    if table == Table::BulkKeys {
        return open.any(|it| it.bulk.is_some() && it.id.bytes() == key);
    }

    let fingerprint = &key[key.len() - 16..];
    open.any(|it| it.command.windows(16).any(|window| window == fingerprint))
}

fn mentions(bytes: &[u8], key: KeyId) -> bool {
    bytes.windows(16).any(|window| window == key.0.as_bytes())
}

fn is_vote(old: &[u8], new: &[u8]) -> bool {
    let [old, new] = [old, new].map(|bytes| decode::<ApprovalRecord>(bytes).unwrap());
    new.approvals.starts_with(&old.approvals)
        && ApprovalRecord { approvals: old.approvals.clone(), ..new } == old
}

/// Decodes a key without the position of its history.
fn key_settings(bytes: &[u8]) -> KeyRecord {
    KeyRecord { history: 0, latest_change: None, ..decode(bytes).unwrap() }
}

/// Decodes the machine's record without the time and the positions of the logs.
fn cluster_settings(bytes: &[u8]) -> MachineRecord {
    MachineRecord {
        cluster_time_ms: 0,
        unscaled_ms: 0,
        next_event: 0,
        remembered: 0,
        next_audit: 0,
        audit_head: [0; 32],
        kept_audit: None,
        changes: None,
        ..decode(bytes).unwrap()
    }
}
