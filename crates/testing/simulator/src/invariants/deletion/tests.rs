use conclave_core::state::record_store::{MemoryRecords, Records, RecordsRead, Table};
use conclave_core::state::{State as Records_, StateMut};

use super::*;
use crate::invariants::testing::{
    ScriptedRun, change_audit, change_key, change_version, drop_key, last_audit, short_id,
};
use conclave_checker::history::ObservedResponse;

/// Builds a run with four keys: purged manually, purged automatically, restored, and destroyed and erased.
fn script() -> ScriptedRun {
    let mut script = ScriptedRun::with_short_keys();
    for key in 0..4 {
        assert!(is_done(&script.short(key, ShortLivedKeyAction::Create)));
        script.look(key, ShortLivedKeyAction::Encrypt);
        script.short(key, ShortLivedKeyAction::Register);
        script.short(key, ShortLivedKeyAction::Delete(true));
        script.short(key, ShortLivedKeyAction::Unregister);
        assert!(is_done(&script.short(key, ShortLivedKeyAction::Delete(false))));
        script.look(key, ShortLivedKeyAction::Get);
    }
    script.short(0, ShortLivedKeyAction::DeleteNow);
    script.short(0, ShortLivedKeyAction::Purge);
    script.wait_ms(2_000);
    // Cancel exactly at the end of the grace period.
    assert!(is_done(&script.short(2, ShortLivedKeyAction::Cancel)));
    script.short(2, ShortLivedKeyAction::Enable);
    script.short(2, ShortLivedKeyAction::Delete(false));
    assert!(is_done(&script.short(0, ShortLivedKeyAction::Purge)));
    script.wait_ms(1);
    script.tick();
    script.wait_ms(3_000);
    // The key's overdue timer fires in the same log entry as the restore.
    assert!(is_done(&script.short(2, ShortLivedKeyAction::Restore)));
    script.look(2, ShortLivedKeyAction::Decrypt);
    script.wait_ms(3_001);
    script.tick();
    for key in 0..4 {
        script.look(key, ShortLivedKeyAction::Get);
    }
    script
}

fn is_done(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Done(_))
}

fn found(evidence: &RunEvidence) -> Vec<String> {
    check(evidence).into_iter().map(|violation| violation.text).collect()
}

/// Applies `change` to the records of node 2 and returns the resulting violations.
fn after(change: impl FnOnce(&mut MemoryRecords)) -> Vec<String> {
    let mut evidence = script().evidence();
    change(&mut evidence.ends[1].records);
    found(&evidence)
}

/// Applies `change` to the first audit record with this key and action.
fn change_record(
    records: &mut MemoryRecords,
    (key, action): (KeyNo, &str),
    change: impl FnOnce(&mut AuditRecord),
) {
    let mut number = None;
    for seq in 0..=last_audit(records) {
        change_audit(records, seq, |record| {
            if record.key == Some(short_id(key)) && record.action == action && number.is_none() {
                number = Some(seq);
            }
        });
    }
    change_audit(records, number.unwrap(), change);
}

fn assert_seen(found: &[String], what: &str) {
    assert!(found.iter().any(|text| text.contains(what)), "{what:?}: {found:#?}");
}

#[test]
fn deletions_by_the_state_machine_are_no_violation() {
    let evidence = script().evidence();
    assert_eq!(found(&evidence), [""; 0]);
    let state = Records_(&evidence.ends[0].records);
    let states = [0, 1, 2, 3].map(|key| state.key(short_id(key)).map(|key| key.state));
    let (restored, erased) = (KeyState::Enabled, KeyState::Destroyed);
    assert_eq!(states, [None, Some(erased), Some(restored), Some(erased)]);
}

#[test]
fn an_automatic_purge_leaves_a_tombstone() {
    let mut script = script();
    script.wait_ms(60_000);
    script.tick();
    script.look(1, ShortLivedKeyAction::Get);
    let evidence = script.evidence();
    assert_eq!(found(&evidence), [""; 0]);
    assert!(Records_(&evidence.ends[0].records).tombstone(short_id(1).0).is_some());
}

#[test]
fn records_that_come_too_early_or_too_late_are_detected() {
    type Change = fn(&mut AuditRecord);
    let table: [((KeyNo, &str), Change, &str); 10] = [
        ((2, "RestoreKey"), |record| record.refused = Some("TOO_EARLY".to_owned()), "a cooldown"),
        ((0, "PurgeKey"), |record| record.refused = None, "it can be purged from"),
        ((3, "GraceOver"), |record| record.at_ms -= 3_000, "next is GraceOver, after"),
        ((3, "RestoreWindowOver"), |record| record.at_ms -= 7_000, "next is RestoreWindowOver"),
        ((3, "RestoreWindowOver"), |record| record.action = "AutoPurge".to_owned(), "next is"),
        ((2, "CancelDeletion"), |record| record.at_ms += 1, "GraceOver had to run before that"),
        ((2, "EnableKey"), |record| record.action = "GraceOver".to_owned(), "the key is"),
        ((1, "DeleteKey"), |record| record.refused = None, "a registration prevents"),
        ((1, "GraceOver"), |record| record.refused = Some("RETENTION".to_owned()), "held up"),
        ((2, "RestoreKey"), |record| record.action = "CancelDeletion".to_owned(), "the key is"),
    ];
    for (which, change, expected) in table {
        let found = after(|records| change_record(records, which, change));
        assert_seen(&found, expected);
    }
}

#[test]
fn a_member_that_has_something_else_than_the_log_says_is_detected() {
    type Change = fn(&mut MemoryRecords);
    let table: [(Change, &str); 6] = [
        (|records| drop_key(records, short_id(3)), "is gone, by the log it is Destroyed"),
        (
            |records| change_key(records, short_id(2), |key| key.state = KeyState::Disabled),
            "is Disabled with tombstone None, by the log Enabled",
        ),
        (
            |records| {
                let material = Records_(records).version(short_id(2), 1).unwrap().material;
                change_version(records, short_id(3), 1, |version| version.material = material);
            },
            "has material: true, although erased: true",
        ),
        (
            |records| change_version(records, short_id(2), 1, |version| version.material = None),
            "has material: false, although erased: false",
        ),
        (
            |records| {
                let mut stone = Records_(records).tombstone(short_id(0).0).unwrap();
                stone.purged_at_ms += 1;
                StateMut(records).put_tombstone(short_id(0).0, &stone);
            },
            "its tombstone says",
        ),
        (
            |records| {
                let history = records.get(Table::History, &history_key(2, 0)).unwrap();
                records.put(Table::History, &history_key(0, 0), history);
            },
            "has left more than a tombstone",
        ),
    ];
    for (change, expected) in table {
        assert_seen(&after(change), expected);
    }
}

fn history_key(key: KeyNo, number: u64) -> Vec<u8> {
    [&short_id(key).bytes()[..], &number.to_be_bytes()].concat()
}

#[test]
fn a_timer_that_does_not_run_is_detected() {
    let mut script = script();
    script.wait_ms(3_600_000);
    script.mutate(Action::Create(0));
    assert_seen(&found(&script.evidence()), "is still Destroyed at");
}

/// Checks which operations may still succeed after a key was destroyed or purged.
#[test]
fn what_clients_see_after_the_end_is_judged() {
    let table = [
        (0, ShortLivedKeyAction::Get, true),
        (0, ShortLivedKeyAction::Restore, true),
        (0, ShortLivedKeyAction::Decrypt, true),
        (3, ShortLivedKeyAction::Get, false),
        (3, ShortLivedKeyAction::Decrypt, true),
        (3, ShortLivedKeyAction::Cancel, true),
        (3, ShortLivedKeyAction::Purge, false),
        (2, ShortLivedKeyAction::Decrypt, false),
    ];
    for (key, what, is_seen) in table {
        let mut evidence = script().evidence();
        let last = evidence.history.operations.last().unwrap().clone();
        let invoked = last.returned + 1;
        evidence.history.operations.push(Operation {
            action: Action::Short(key, what),
            outcome: Outcome::Done(ObservedResponse {
                state: ObservedKeyState::Purged,
                ..ObservedResponse::default()
            }),
            request: None,
            invoked,
            returned: invoked + 1,
            ..last
        });
        assert_eq!(!found(&evidence).is_empty(), is_seen, "{key} {what:?}: {:?}", found(&evidence));
    }
}

/// A use invoked after a completed deletion is valid only if an enable may have taken effect in between.
#[test]
fn a_use_after_a_deletion_needs_an_enabling() {
    let operation = |what, (invoked, returned), outcome| Operation {
        client: 1,
        node: 1,
        invoked,
        returned,
        request: None,
        attempts: 1,
        action: Action::Short(0, what),
        outcome,
    };
    let done = |state| Outcome::Done(ObservedResponse { state, ..ObservedResponse::default() });
    let pending = operation(
        ShortLivedKeyAction::Delete(false),
        (10, 20),
        done(ObservedKeyState::PendingDeletion),
    );
    let refused = Outcome::Refused("KEY_STATE".to_owned());
    let enabled = done(ObservedKeyState::Enabled);
    let table = [
        (None, (21, 30), true),
        (None, (20, 30), false),
        (Some(operation(ShortLivedKeyAction::Enable, (12, 15), enabled.clone())), (21, 30), false),
        (Some(operation(ShortLivedKeyAction::Enable, (5, 9), enabled.clone())), (21, 30), true),
        (Some(operation(ShortLivedKeyAction::Enable, (5, 9), Outcome::Unknown)), (21, 30), false),
        (Some(operation(ShortLivedKeyAction::Enable, (30, 50), enabled.clone())), (21, 30), false),
        (Some(operation(ShortLivedKeyAction::Enable, (31, 50), enabled.clone())), (21, 30), true),
        (Some(operation(ShortLivedKeyAction::Enable, (22, 25), refused)), (21, 30), true),
        (Some(operation(ShortLivedKeyAction::Restore, (22, 25), enabled.clone())), (21, 30), false),
        (
            Some(operation(
                ShortLivedKeyAction::Cancel,
                (22, 25),
                done(ObservedKeyState::Disabled),
            )),
            (21, 30),
            true,
        ),
    ];
    for (other, interval, is_seen) in table {
        let mut evidence = ScriptedRun::unsealed().evidence();
        let used =
            operation(ShortLivedKeyAction::Encrypt, interval, done(ObservedKeyState::Disabled));
        let all = [Some(pending.clone()), other.clone(), Some(used)];
        evidence.history.operations = all.into_iter().flatten().collect();
        assert_eq!(!found(&evidence).is_empty(), is_seen, "{other:?} {interval:?}");
    }
}
