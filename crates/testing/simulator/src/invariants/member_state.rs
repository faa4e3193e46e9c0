//! Read access to a member's control-plane audit log and final state, for the invariant checks.

use std::collections::BTreeMap;
use std::ops::Bound;

use conclave_core::audit::model::AuditRecord;
use conclave_core::codec;
use conclave_core::ids::{KeyId, RequestId};
use conclave_core::keys::model::{KeyRecord, VersionRecord};
use conclave_core::machine::model::MachineRecord;
use conclave_core::seal::model::SealRecord;
use conclave_core::state::State;
use conclave_core::state::changes::ChangeRecord;
use conclave_core::state::record_store::{Record, RecordsRead, Table};
use conclave_formats::Reason;

use crate::evidence::{MemberFinalState, RunEvidence};
use conclave_checker::history::{Action, ShortLivedKeyAction};

/// Rejections that the idempotency table does not store, and that are re-evaluated on each retry. Another log entry
/// with the same request ID may therefore have a different outcome.
const UNSTORED_REJECTIONS: [Reason; 6] = [
    // A request that awaits approval is decided later, under the same request ID.
    Reason::ApprovalRequired,
    Reason::Unauthenticated,
    Reason::TokenExpired,
    Reason::RequestIdReused,
    Reason::RequestTooOld,
    Reason::OutcomeUnknown,
];

/// A member's decoded control-plane audit log: the commands that the member has applied.
pub(super) struct MemberAuditLog(Vec<AuditRecord>);

impl MemberAuditLog {
    /// Reads a member's audit log. Skips records that cannot be decoded, which `audit_chain` reports.
    pub(super) fn of(end: &MemberFinalState) -> MemberAuditLog {
        let records = stored(end).into_iter();
        MemberAuditLog(records.filter_map(|(_, bytes)| codec::decode(&bytes).ok()).collect())
    }

    /// All records, in the order of the log.
    pub(super) fn records(&self) -> &[AuditRecord] {
        &self.0
    }

    /// The records of commands that had an effect.
    pub(super) fn done(&self) -> impl Iterator<Item = &AuditRecord> {
        self.0.iter().filter(|record| record.refused.is_none())
    }

    /// The changes of each key, in the order of the log.
    pub(super) fn changes_by_key(&self) -> BTreeMap<KeyId, Vec<&AuditRecord>> {
        let mut by_key: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for record in self.0.iter().filter(|record| is_effect(record)) {
            by_key.entry(record.key).or_default().push(record);
            if let Some(successor) = successor(record) {
                by_key.entry(Some(successor)).or_default().push(record);
            }
        }
        by_key.into_iter().filter_map(|(key, records)| Some((key?, records))).collect()
    }

    /// Returns the records by log index. If timers ran in the same entry as a command, the command's record wins.
    pub(super) fn by_index(&self) -> BTreeMap<u64, &AuditRecord> {
        let changes = self.0.iter().filter(|record| record.action != "OpeningState");
        changes.map(|record| (record.index, record)).collect()
    }

    /// Whether the audit log starts at the first command. A very long log has its oldest records pruned, which makes
    /// checks based on counting impossible.
    pub(super) fn is_whole(&self) -> bool {
        self.0.first().is_none_or(|record| record.seq == 0)
    }
}

/// Returns the key to which a command has moved aliases. The command changes that key too.
fn successor(record: &AuditRecord) -> Option<KeyId> {
    let mut attributes = record.about.iter().flat_map(|about| &about.0);
    let (_, id) = attributes.find(|(name, _)| *name == "moved_to")?;
    id.parse().ok().map(KeyId)
}

/// Returns a member's audit records, encoded, oldest first.
pub(super) fn stored(end: &MemberFinalState) -> Vec<Record> {
    let all = |table| end.records.range(table, Bound::Unbounded, Bound::Unbounded, usize::MAX);
    let changes = all(Table::Changes).into_iter().map(|(key, bytes)| {
        (key, codec::decode(&bytes).map_or(bytes, |it: ChangeRecord| codec::encode(&it.audit)))
    });
    all(Table::Audit).into_iter().chain(changes).collect()
}

/// Whether this record's outcome is stored in the idempotency table, and so decides the response to a retry. Timer
/// records never are, because timers are not retried.
pub(super) fn is_stored_for_retries(record: &AuditRecord) -> bool {
    match &record.refused {
        _ if is_timer(record) => false,
        // A retry authorizes the same key transfer to the same recipient key, and is not counted again.
        _ if record.action == "ReadmitMember" => false,
        // The last proof of a rekey writes this record in addition to its own.
        _ if record.action == "SwitchShares" => false,
        // A `SEALED` rejection means that the command had no valid command signature.
        Some(reason) if reason == Reason::Sealed.as_str() => false,
        None => true,
        Some(reason) => UNSTORED_REJECTIONS.iter().all(|other| other.as_str() != reason),
    }
}

/// Whether a request that is rejected for this reason may still take effect through another attempt.
pub(super) fn is_about_this_attempt_only(reason: Reason) -> bool {
    UNSTORED_REJECTIONS.contains(&reason)
}

/// Returns the member that has applied the most log entries.
pub(super) fn longest(evidence: &RunEvidence) -> Option<&MemberFinalState> {
    evidence.ends.iter().max_by_key(|end| end.applied)
}

/// Returns the audit log's name for the command that `action` produces. `None` for reads, key uses and share
/// submissions, for which the node proposes commands of its own.
pub(super) fn command_of(action: Action) -> Option<&'static str> {
    match action {
        Action::Create(_) => Some("CreateKey"),
        Action::Enable(_) | Action::SetEnabled(_, true) => Some("EnableKey"),
        Action::Disable(_) | Action::SetEnabled(_, false) => Some("DisableKey"),
        Action::Rotate(_) => Some("RotateKey"),
        Action::Update(_) => Some("UpdateKey"),
        Action::Delete(_) => Some("DeleteKey"),
        Action::Cancel(_) => Some("CancelDeletion"),
        Action::Switch(..) => Some("SetVersionEnabled"),
        Action::Short(_, what) => command_of_short(what),
        Action::Revoke(_) => Some("RevokeToken"),
        Action::BindSelf => Some("BindRole"),
        Action::Seal => Some("Seal"),
        Action::Get(_)
        | Action::Encrypt(_)
        | Action::Sign(_)
        | Action::Decrypt(..)
        | Action::Show(_)
        | Action::SubmitShare(_) => None,
    }
}

fn command_of_short(what: ShortLivedKeyAction) -> Option<&'static str> {
    match what {
        ShortLivedKeyAction::Create => Some("CreateKey"),
        ShortLivedKeyAction::Enable => Some("EnableKey"),
        ShortLivedKeyAction::Register => Some("RegisterResource"),
        ShortLivedKeyAction::Unregister => Some("UnregisterResource"),
        ShortLivedKeyAction::Delete(_) => Some("DeleteKey"),
        ShortLivedKeyAction::Cancel => Some("CancelDeletion"),
        ShortLivedKeyAction::DeleteNow => Some("DeleteNow"),
        ShortLivedKeyAction::Restore => Some("RestoreKey"),
        ShortLivedKeyAction::Purge => Some("PurgeKey"),
        ShortLivedKeyAction::Get | ShortLivedKeyAction::Encrypt | ShortLivedKeyAction::Decrypt => {
            None
        }
    }
}

/// Whether an audit record was written by a timer rather than by a command.
pub(super) fn is_timer(record: &AuditRecord) -> bool {
    record.request == RequestId::NONE
}

/// Whether an audit record represents a change to its key. A blocked timer counts too, because it cancels the deletion.
pub(super) fn is_effect(record: &AuditRecord) -> bool {
    // A reservation changes only the counter of a version, and `SyncKey` only repeats a notification.
    // The parts of `ConfigureKey` have records of their own. A use changes only its approval request.
    !["ReserveUses", "SyncKey", "ConfigureKey", "UseKey"].contains(&record.action.as_str())
        && (record.refused.is_none() || is_timer(record))
}

/// Returns the record of key `id` in a member's final state.
pub(super) fn key(end: &MemberFinalState, id: KeyId) -> Option<KeyRecord> {
    State(&end.records).key(id)
}

/// Returns all key records in a member's final state.
pub(super) fn keys(end: &MemberFinalState) -> Vec<KeyRecord> {
    State(&end.records).keys(None, usize::MAX)
}

/// Returns the version records of key `id` in a member's final state.
pub(super) fn versions(end: &MemberFinalState, id: KeyId) -> Vec<VersionRecord> {
    State(&end.records).versions(id)
}

/// Returns the seal record in a member's final state.
pub(super) fn seal(end: &MemberFinalState) -> Option<SealRecord> {
    State(&end.records).seal()
}

/// Returns the state machine's counters in a member's final state.
pub(super) fn machine(end: &MemberFinalState) -> MachineRecord {
    State(&end.records).machine()
}
