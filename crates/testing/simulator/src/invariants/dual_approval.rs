//! Invariant: one person alone cannot delete a key that requires approval, and an approved deletion runs once.
//!
//! From docs/guide/approvals.md. For each key in the guarded instance, either two people delete it together or
//! one person tries alone; the client that created the key records which. On each member, according to the audit log
//! and the key record, a solo attempt never succeeds, whichever credentials the person presents. A joint deletion
//! happens at most once, and exactly once if it was acknowledged. The key's history names another principal as
//! approver.
//!
//! Not detected: ways of faking a second approver other than a second token. The tests of `core` cover those.

use super::member_state::{self, MemberAuditLog};
use crate::evidence::{MemberFinalState, RunEvidence};
use crate::recorder::DualControlDeletionCase;
use conclave_checker::violation::Violation;
use conclave_core::ids::KeyId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::state::State;
use std::collections::BTreeMap;

/// Name of the invariant.
pub const NAME: &str = "nobody destroys alone";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let of_member = |end: &MemberFinalState| {
        let changes = MemberAuditLog::of(end);
        let changes = changes.changes_by_key();
        let wrong = evidence.guarded.iter().filter_map(|(key, guarded)| {
            let of_key = changes.get(key).map_or(&[][..], Vec::as_slice);
            let deletions = of_key.iter().filter(|record| record.action == "DeleteKey").count();
            let why = wrong(end, *key, *guarded, deletions)?;
            Some(Violation::new(NAME, format!("node {}: key {key} {why}", end.node)))
        });
        wrong.collect::<Vec<_>>()
    };
    let mut found: Vec<_> = evidence.ends.iter().flat_map(of_member).collect();
    found.extend(
        member_state::longest(evidence).into_iter().flat_map(|end| done_again(evidence, end)),
    );
    found
}

/// Reports guarded keys whose deletion was executed or attempted twice. Ignores requests awaiting approval.
fn done_again(evidence: &RunEvidence, end: &MemberFinalState) -> Vec<Violation> {
    let mut done: BTreeMap<KeyId, usize> = BTreeMap::new();
    for record in MemberAuditLog::of(end).records() {
        let waits = record.refused.as_deref() == Some("APPROVAL_REQUIRED");
        let key = record.key.filter(|key| evidence.guarded.contains_key(key));
        if let Some(key) = key.filter(|_| record.action == "DeleteKey" && !waits) {
            *done.entry(key).or_default() += 1;
        }
    }
    let again = done.into_iter().filter(|(_, times)| *times > 1);
    let text = |(key, times)| format!("a deletion of key {key} was carried out {times} times");
    again.map(text).map(|text| Violation::new(NAME, text)).collect()
}

fn wrong(
    end: &MemberFinalState,
    key: KeyId,
    guarded: DualControlDeletionCase,
    deletions: usize,
) -> Option<String> {
    let deleted = match member_state::key(end, key)?.state {
        KeyState::Enabled => 0,
        _ => 1,
    };
    let allowed = match guarded {
        DualControlDeletionCase::Alone => 0..=0,
        DualControlDeletionCase::Together => 0..=1,
        DualControlDeletionCase::Agreed => 1..=1,
    };
    if deletions != deleted || !allowed.contains(&deletions) {
        return Some(format!("({guarded:?}) was deleted {deletions} times, and is so {deleted}"));
    }
    let history = State(&end.records).history(key);
    let deletion =
        history.iter().find(|entry| entry.action == "DeleteKey" && entry.refused.is_none());
    let is_alone = deletion.is_some_and(|entry| {
        let approved = entry.approved_by.iter().flatten();
        approved.filter(|other| **other != entry.principal).count() == 0
    });
    is_alone.then(|| "was deleted, and nobody else approved it".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::{ScriptedRun, key_id};
    use conclave_checker::history::Action;

    /// Returns the violations for a guarded key that had no approval, and was deleted if `deleted` is set.
    fn found(guarded: DualControlDeletionCase, deleted: bool) -> Vec<Violation> {
        let mut script = ScriptedRun::unsealed();
        script.mutate(Action::Create(0));
        if deleted {
            script.mutate(Action::Delete(0));
        }
        let mut evidence = script.evidence();
        evidence.guarded.insert(key_id(0), guarded);
        check(&evidence)
    }

    #[test]
    fn a_remaining_key_is_a_violation_only_after_both_approvals() {
        assert_eq!(found(DualControlDeletionCase::Alone, false), []);
        assert_eq!(found(DualControlDeletionCase::Together, false), []);
        assert_eq!(found(DualControlDeletionCase::Agreed, false).len(), 3, "on each member");
    }

    #[test]
    fn a_request_that_runs_twice_is_detected() {
        let mut script = ScriptedRun::unsealed();
        script.mutate(Action::Create(0));
        script.mutate(Action::Delete(0));
        script.mutate(Action::Delete(0));
        let mut evidence = script.evidence();
        evidence.guarded.insert(key_id(0), DualControlDeletionCase::Agreed);
        let found = check(&evidence);
        assert!(found.iter().any(|one| one.text.ends_with("2 times")), "{found:?}");
    }

    #[test]
    fn a_deletion_without_an_approval_is_detected() {
        for guarded in [
            DualControlDeletionCase::Alone,
            DualControlDeletionCase::Together,
            DualControlDeletionCase::Agreed,
        ] {
            assert_eq!(found(guarded, true).len(), 3, "{guarded:?}");
        }
    }
}
