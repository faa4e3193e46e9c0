//! Invariant: a request takes effect at most once, however often it is sent, and each key's state reflects each logged
//! change exactly once.
//!
//! From docs/ARCHITECTURE.md (the idempotency table of `core`: one request ID has one effect and one response, even
//! across leader changes, snapshots and restarts) and the Raft paper, section 8 (the state machine tracks serial
//! numbers so that a resent command is not executed again). On each member:
//!
//! * For each principal and request ID, the audit log has at most one record that decides the response: a success or a
//!   stored rejection. A second is allowed only if the first may have expired from the idempotency table
//!   (`IDEMPOTENCY_RETENTION_MS` of cluster time). A bulk request has one more for each of its keys.
//! * Log indexes increase strictly along the audit log. The exceptions share an entry with the command that follows
//!   them: a key's due timers, the action released by the last approval, and the share switch after the last proof of a
//!   rekey. The keys of one batch of a bulk request share an entry too, and so do the parts of one command.
//! * A key exists if and only if it was created exactly once and not purged. Its revision equals the number of its
//!   changes (successful commands and timers), its primary version is its rotations plus one, and its last-change index
//!   is that of the latest change.
//! * The seal generation equals the number of initializations and seals.
//!
//! Not detected: an effect that has no audit record and leaves the revision and versions unchanged. `digests_equal`
//! detects it if it differs between members.

use super::member_state::{self, MemberAuditLog};
use crate::evidence::{MemberFinalState, RunEvidence};
use conclave_checker::violation::Violation;
use conclave_core::audit::model::AuditRecord;
use conclave_core::ids::{KeyId, RequestId};
use conclave_core::keys::model::KeyRecord;
use conclave_core::limits::IDEMPOTENCY_RETENTION_MS;
use std::collections::{BTreeMap, BTreeSet};

/// Name of the invariant.
pub const NAME: &str = "one effect a request";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    evidence.ends.iter().flat_map(of_member).collect()
}

fn of_member(end: &MemberFinalState) -> Vec<Violation> {
    let chain = MemberAuditLog::of(end);
    let mut texts = repeated(&chain);
    texts.extend(out_of_order(&chain));
    if chain.is_whole() {
        texts.extend(miscounted_keys(end, &chain));
        texts.extend(miscounted_seals(end, &chain));
    }
    let of_node = |text| Violation::new(NAME, format!("node {}: {text}", end.node));
    texts.into_iter().map(of_node).collect()
}

/// Describes the requests whose outcome was decided twice.
fn repeated(chain: &MemberAuditLog) -> Vec<String> {
    let bulk = bulk_requests(chain);
    let mut settled: BTreeMap<_, &AuditRecord> = BTreeMap::new();
    let mut texts = Vec::new();
    let commands = chain.records().iter().filter(|record| whole_of(record).is_none());
    for record in commands.filter(|record| member_state::is_stored_for_retries(record)) {
        let listed_key = record.key.filter(|_| bulk.contains(&record.request));
        let Some(first) = settled.insert((listed_key, record.principal, record.request), record)
        else {
            continue;
        };
        if record.at_ms < first.at_ms.saturating_add(IDEMPOTENCY_RETENTION_MS) {
            texts.push(format!(
                "request {} was decided at log index {} ({}) and again at {} ({})",
                record.request,
                first.index,
                shown(first),
                record.index,
                shown(record),
            ));
        }
    }
    texts
}

/// The request IDs of the bulk requests that were approved.
fn bulk_requests(chain: &MemberAuditLog) -> BTreeSet<RequestId> {
    let approved = chain.done().filter(|record| record.action == "ChangeKeys");
    approved.map(|record| record.request).collect()
}

/// The command of which a record describes a part. That command's own record decides the response.
fn whole_of(record: &AuditRecord) -> Option<&String> {
    record.about.as_ref()?.0.get("part_of")
}

fn shown(record: &AuditRecord) -> String {
    format!("{} {}", record.action, record.refused.as_deref().unwrap_or("done"))
}

fn out_of_order(chain: &MemberAuditLog) -> Vec<String> {
    let bulk = bulk_requests(chain);

    // One log entry can write several records: a key's due timers precede a command on it, the last approval executes
    // the approved action, and the last proof of a rekey switches the shares. An opening state follows its cause.
    let is_one_entry = |pair: &[AuditRecord]| {
        pair[0].index == pair[1].index
            && (member_state::is_timer(&pair[0])
                || (pair[0].request == pair[1].request && bulk.contains(&pair[0].request))
                || whole_of(&pair[0]) == whole_of(&pair[1]).or(Some(&pair[1].action))
                || pair[1].action == "Approve"
                || pair[1].action == "OpeningState"
                || pair[0].action == "SwitchShares")
    };
    let neighbours = chain.records().windows(2);
    let neighbours =
        neighbours.filter(|pair| pair[0].index >= pair[1].index && !is_one_entry(pair));
    neighbours
        .map(|pair| {
            let (seq, after, index) = (pair[1].seq, pair[0].index, pair[1].index);
            format!("record {seq} is of log index {index} and comes after one of {after}")
        })
        .collect()
}

fn miscounted_keys(end: &MemberFinalState, chain: &MemberAuditLog) -> Vec<String> {
    let keys: BTreeMap<KeyId, KeyRecord> =
        member_state::keys(end).into_iter().map(|key| (key.id, key)).collect();
    let changes = chain.changes_by_key();
    let all: BTreeSet<&KeyId> = keys.keys().chain(changes.keys()).collect();
    all.into_iter()
        .filter_map(|id| {
            let changes = changes.get(id).map_or(&[][..], Vec::as_slice);
            let why = match keys.get(id) {
                Some(key) => miscounted(key, changes)?,
                None if changes.last().is_some_and(|last| is_purge(last)) => return None,
                None => format!("does not exist, after {} changes", changes.len()),
            };
            Some(format!("key {id} {why}"))
        })
        .collect()
}

/// Whether an audit record is a manual or automatic purge of its key.
fn is_purge(record: &AuditRecord) -> bool {
    ["PurgeKey", "AutoPurge"].contains(&record.action.as_str())
}

/// Describes the first mismatch between a key's record and its changes in the audit log, if any.
fn miscounted(key: &KeyRecord, changes: &[&AuditRecord]) -> Option<String> {
    let count = |action| changes.iter().filter(|record| record.action == action).count() as u64;
    let rotations = count("RotateKey")
        + count("ScheduledRotation")
        + count("RotateAtLimit")
        + count("ImportVersion");
    let expected = [
        ("creations", 1, count("CreateKey") + count("ImportKey")),
        ("primary version", u64::from(key.primary_version), 1 + rotations),
        ("revision", key.revision, changes.len() as u64),
        ("index of the last change", key.changed_at, changes.last().map_or(0, |last| last.index)),
    ];
    let (what, is, should) = expected.into_iter().find(|(_, is, should)| is != should)?;
    Some(format!("has {what} {is}, by the log {should}"))
}

fn miscounted_seals(end: &MemberFinalState, chain: &MemberAuditLog) -> Option<String> {
    let generation = member_state::seal(end).map_or(0, |seal| seal.generation);
    let raising = ["InitializeSeal", "Seal"];
    let count = chain.done().filter(|record| raising.contains(&record.action.as_str())).count();
    (generation != count as u64)
        .then(|| format!("the seal generation is {generation} after {count} inits and seals"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::{
        ScriptedRun, change_audit, change_key, change_seal, drop_key, key_id, last_audit,
    };
    use conclave_checker::history::Action;
    use conclave_core::state::record_store::MemoryRecords;

    fn script() -> ScriptedRun {
        let mut script = ScriptedRun::unsealed();
        for action in [
            Action::Create(0),
            Action::Rotate(0),
            Action::Create(1),
            Action::Update(0),
            Action::Disable(0),
            // Refused: the key is disabled.
            Action::Rotate(0),
            Action::Enable(0),
            Action::Rotate(0),
        ] {
            script.mutate(action);
        }
        script.seal();
        script.unseal();
        script
    }

    /// Applies `change` to the records of node 2 and returns the resulting violations.
    fn after(change: impl FnOnce(&mut MemoryRecords)) -> Vec<String> {
        let mut evidence = script().evidence();
        change(&mut evidence.ends[1].records);
        check(&evidence).into_iter().map(|violation| violation.text).collect()
    }

    #[test]
    fn keys_that_match_the_log_are_no_violation() {
        assert_eq!(after(|_| {}), [""; 0]);
    }

    #[test]
    fn a_retry_has_no_second_effect() {
        let mut script = script();
        script.mutate(Action::Update(1));
        let first = script.last().clone();
        assert!(script.repeat(&first).done().is_some_and(|answer| answer.replayed));
        assert_eq!(check(&script.evidence()), []);
    }

    #[test]
    fn a_request_that_was_done_twice_is_detected() {
        let mut script = script();
        script.mutate(Action::Update(1));
        let first = script.last().clone();
        script.forget_requests();
        script.repeat(&first);
        let found = check(&script.evidence());
        assert_eq!(found.len(), 3, "on each member: {found:?}");
        assert!(found[0].text.contains("(UpdateKey done) and again at"), "{}", found[0]);
    }

    /// The client is told that its request was rejected, and the same request later takes effect.
    #[test]
    fn a_request_that_was_done_after_a_remembered_refusal_is_detected() {
        let mut script = script();
        script.mutate(Action::Enable(1));
        let refused = script.last().clone();
        script.forget_requests();
        script.mutate(Action::Disable(1));
        script.repeat(&refused);
        let found = check(&script.evidence());
        assert_eq!(found.len(), 3, "on each member: {found:?}");
        assert!(found[0].text.contains("(EnableKey KEY_STATE) and again"), "{}", found[0]);
    }

    #[test]
    fn a_refusal_that_is_not_remembered_may_stand_before_the_effect() {
        let mut script = script();
        script.rotate_superseded(0);
        assert!(script.last().done().is_some());
        assert_eq!(check(&script.evidence()), []);
    }

    #[test]
    fn a_request_that_the_memory_may_have_dropped_may_be_done_again() {
        let mut script = script();
        script.mutate(Action::Update(1));
        let first = script.last().clone();
        script.wait_ms(IDEMPOTENCY_RETENTION_MS);
        // Each log entry evicts a few expired requests from the idempotency table.
        for _ in 0..10 {
            script.mutate(Action::Update(0));
        }
        assert!(script.repeat(&first).done().is_some_and(|answer| !answer.replayed));
        assert_eq!(check(&script.evidence()), []);
    }

    #[test]
    fn indexes_that_do_not_rise_are_detected() {
        let last = last_audit(&script().evidence().ends[1].records);
        let found = after(|records| change_audit(records, last, |record| record.index = 1));
        assert!(found[0].contains("is of log index 1 and comes after"), "{found:?}");
    }

    #[test]
    fn keys_that_do_not_fit_their_commands_are_detected() {
        type Change = fn(&mut KeyRecord);
        let cases: [(Change, &str); 3] = [
            (|key| key.primary_version = 2, "has primary version 2, by the log 3"),
            (|key| key.revision = 7, "has revision 7, by the log 6"),
            (|key| key.changed_at += 1, "has index of the last change"),
        ];
        for (change, expected) in cases {
            let found = after(|records| change_key(records, key_id(0), change));
            assert_eq!(found.len(), 1, "{found:?}");
            assert!(found[0].contains(expected), "{found:?}");
        }
    }

    #[test]
    fn a_key_without_a_creation_and_a_creation_without_a_key_are_detected() {
        let found = after(|records| drop_key(records, key_id(1)));
        assert!(found[0].contains("does not exist, after 1 changes"), "{found:?}");
        let found = after(|records| {
            for seq in 0..=last_audit(records) {
                change_audit(records, seq, |record| {
                    if record.key == Some(key_id(1)) {
                        record.key = None;
                    }
                });
            }
        });
        assert!(found[0].contains("has creations 1, by the log 0"), "{found:?}");
    }

    #[test]
    fn a_seal_that_was_counted_twice_is_detected() {
        let found = after(|records| change_seal(records, |seal| seal.generation += 1));
        assert!(found[0].contains("seal generation is 3 after 2 inits and seals"), "{found:?}");
    }
}
