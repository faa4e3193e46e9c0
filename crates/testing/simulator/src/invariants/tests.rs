use super::testing::{STEP, ScriptedRun, change_audit, key_id, last_audit};
use super::{
    acknowledged_writes, audit_before_response, cluster_time, dual_approval, enough_concurrency,
    idempotency, liveness, no_double_counted_use, no_fatal_errors, no_self_grant, *,
};
use crate::bucket_history::BucketChange;
use crate::evidence::SiteOutage;
use crate::recorder::DualControlDeletionCase;
use conclave_checker::history::{
    Action, ObservedKeyState, ObservedResponse, Outcome, ShortLivedKeyAction,
};
use conclave_core::audit::journal;
use conclave_core::codec;
use conclave_core::ids::PrincipalId;
use conclave_core::keys::usage_counts::{PrincipalOperationCount, UsageRecord};
use conclave_core::state::record_store::{Records, Table};
use std::collections::BTreeSet;

/// Builds a short, correct run in which each operation overlaps the previous one.
fn script() -> ScriptedRun {
    let mut script = ScriptedRun::unsealed();
    script.mutate(Action::Create(0));
    script.mutate(Action::Create(1));
    for key in [0, 1] {
        let deletion = [Action::Delete(key), Action::Cancel(key), Action::Enable(key)];
        let changes = [Action::Update(key), Action::Rotate(key), Action::Switch(key, 1, false)];
        for action in changes.into_iter().chain(deletion).chain([Action::Disable(key)]) {
            script.mutate(action);
            script.get(key);
        }
        script.mutate(Action::Enable(key));
        script.encrypt(2, key);
    }
    script.mutate(Action::BindSelf);
    script.mutate(Action::Revoke(0));
    script
}

fn evidence() -> RunEvidence {
    overlapping(script().evidence())
}

fn overlapping(mut evidence: RunEvidence) -> RunEvidence {
    for operation in &mut evidence.history.operations {
        operation.returned += 2 * STEP;
    }
    evidence
}

fn names(evidence: &RunEvidence) -> BTreeSet<&'static str> {
    check_all(evidence).iter().map(|violation| violation.invariant).collect()
}

#[test]
fn a_sound_run_has_no_violations() {
    assert_eq!(check_all(&evidence()), []);
}

#[test]
fn every_invariant_has_a_name_of_its_own() {
    let names: BTreeSet<_> = ALL.iter().map(|(name, _)| name).collect();
    assert_eq!(names.len(), ALL.len());
}

/// Breaks each invariant in turn and checks that `check_all`, which real runs use, reports it by name.
#[test]
fn every_invariant_is_asked() {
    type EvidenceCorruption = fn(&mut RunEvidence);
    let breaks: [(&str, EvidenceCorruption); 33] = [
        (no_fatal_errors::NAME, |evidence| evidence.panics.push("a panic".to_owned())),
        (acknowledged_writes::NAME, |evidence| evidence.ends.clear()),
        (idempotency::NAME, |evidence| {
            change_audit(&mut evidence.ends[0].records, 1, |record| record.index = 1);
        }),
        (versions_contiguous::NAME, |evidence| {
            testing::drop_version(&mut evidence.ends[0].records, testing::key_id(0), 1);
        }),
        (deletion::NAME, |evidence| {
            let action = Action::Short(0, ShortLivedKeyAction::Purge);
            let purged =
                ObservedResponse { state: ObservedKeyState::Purged, ..ObservedResponse::default() };
            let all = &mut evidence.history.operations;
            let first = Operation { action, outcome: Outcome::Done(purged), ..all[0].clone() };
            let action = Action::Short(0, ShortLivedKeyAction::Get);
            let invoked = first.returned + 1;
            let last = Operation { action, invoked, returned: invoked, ..first.clone() };
            all.extend([first, last]);
        }),
        (digests_equal::NAME, |evidence| evidence.ends[0].digest = Some("00".to_owned())),
        (audit_chain::NAME, |evidence| {
            let last = last_audit(&evidence.ends[0].records);
            change_audit(&mut evidence.ends[0].records, last, |record| record.at_ms += 1);
        }),
        (audit_history::NAME, |evidence| {
            for end in &mut evidence.ends {
                testing::change_seal(&mut end.records, |seal| seal.threshold += 1);
            }
        }),
        (one_leader::NAME, |evidence| {
            evidence.leaders.insert(2, [11, 12].into());
        }),
        (sealed_nodes::NAME, |evidence| {
            evidence.history.operations.retain(|op| !matches!(op.action, Action::SubmitShare(_)));
        }),
        (cluster_time::NAME, |evidence| evidence.reached_ms = 0),
        (no_self_grant::NAME, |evidence| {
            let all = &mut evidence.history.operations;
            let bind = all.iter_mut().find(|op| op.action == Action::BindSelf).unwrap();
            bind.outcome = Outcome::Done(Default::default());
        }),
        (dual_approval::NAME, |evidence| {
            evidence.guarded.insert(key_id(0), DualControlDeletionCase::Agreed);
        }),
        (liveness::NAME, |evidence| evidence.probes.clear()),
        (enough_concurrency::NAME, |evidence| {
            for operation in &mut evidence.history.operations {
                operation.returned = operation.invoked;
            }
        }),
        (audit_before_response::NAME, |evidence| evidence.unrecorded.push("an answer".to_owned())),
        (no_double_counted_use::NAME, |evidence| {
            let records = &mut evidence.ends[0].records;
            let key = conclave_core::state::State(records).keys(None, 1)[0].id;
            let (principal, operation) = (PrincipalId::NOBODY, journal::Operation::Encrypt);
            let used = PrincipalOperationCount { principal, operation, count: 1, last_ms: 0 };
            let usage = UsageRecord { day: 0, version: 1, uses: vec![used] };
            let place = [&key.bytes()[..], &[0; 8]].concat();
            records.put(Table::Usage, &place, codec::encode(&usage));
        }),
        (usage_limit::NAME, |evidence| {
            evidence.plan.maintenance.usage_limit = Some(1);
            evidence.encryptions.insert((key_id(0), 1), 2);
        }),
        (renewal::NAME, |evidence| evidence.after_renewals = Some(Default::default())),
        (restore::NAME, |evidence| evidence.restored = Some(Err("damaged".to_owned()))),
        (erasure::NAME, |evidence| evidence.erasure.found.push("a key".to_owned())),
        (features::narrowed_bindings::NAME, |evidence| {
            evidence.features.bindings.refusal = Some("a valid change".to_owned());
        }),
        (features::grants::NAME, |evidence| {
            evidence.features.grants.refusal = Some("a valid change".to_owned());
        }),
        (features::logins::NAME, |evidence| {
            evidence.features.logins.refusal = Some("a valid change".to_owned());
        }),
        (features::objects::NAME, |evidence| {
            evidence.features.objects.refusal = Some("a valid change".to_owned());
        }),
        (features::watch_keys::NAME, |evidence| {
            evidence.features.watches.refusal = Some("a valid change".to_owned());
        }),
        (features::derived_keys::NAME, |evidence| {
            evidence.features.derived_keys.refusal = Some("a valid change".to_owned());
        }),
        (sites::NAME, |evidence| {
            evidence.sites.outages.push(SiteOutage { has_served: true, ..SiteOutage::default() });
        }),
        (witnesses::NAME, |evidence| evidence.plan.sites.witnesses = [2].into()),
        (join_tokens::NAME, |evidence| evidence.sites.failed_rejoin = Some("founded".to_owned())),
        (uploads::NAME, |evidence| {
            let folder = format!("clusters/{}/20270115T080000.000Z-node-2", uuid::Uuid::nil());
            let name = format!("{folder}/00000001-9.ledger.age");
            evidence.bucket.changes.push(BucketChange { name, contents: Some([0].into()) });
        }),
        (claims::NAME, |evidence| evidence.sites.mishandled_claim = Some("no alarm".to_owned())),
        (late_approvals::NAME, |evidence| {
            evidence.late_approvals.failure = Some("timed out".to_owned())
        }),
    ];
    assert_eq!(breaks.map(|(name, _)| name), ALL.map(|(name, _)| name));
    for (name, break_it) in breaks {
        let mut evidence = evidence();
        break_it(&mut evidence);
        assert!(names(&evidence).contains(name), "{name}: {:?}", check_all(&evidence));
    }
}

/// Only the log order can show which state the key had at a given log index.
#[test]
fn the_checker_is_asked_with_the_order_of_the_log() {
    let mut script = script();
    script.get(0);
    script.last_answer().index -= 20;
    let names = names(&overlapping(script.evidence()));
    assert_eq!(names, [checker::version_oracle::INVARIANT].into());
}

/// The linearizability search detects the use of a disabled key.
#[test]
fn the_checker_is_asked_for_what_clients_saw() {
    let mut script = script();
    script.mutate(Action::Disable(0));
    script.get(0);
    script.encrypt(3, 0);
    let names = names(&overlapping(script.evidence()));
    assert!(
        names.contains(<checker::key_model::KeyModel as checker::CheckedObjectKind>::INVARIANT)
    );
}

#[test]
fn many_violations_of_one_invariant_are_counted() {
    let mut evidence = evidence();
    evidence.panics = (0..30).map(|number| format!("panic {number}")).collect();
    let found = check_all(&evidence);
    assert_eq!(found.len(), MAX_REPORTED_VIOLATIONS + 1);
    assert_eq!(
        found[MAX_REPORTED_VIOLATIONS],
        Violation::new(no_fatal_errors::NAME, "and 27 more")
    );
}

/// A disabled key is used repeatedly. The first use overlaps the disable, so it may be valid.
#[test]
fn many_violations_that_the_checker_finds_are_counted() {
    let mut script = script();
    script.mutate(Action::Disable(0));
    for _ in 0..10 {
        script.encrypt(3, 0);
    }
    let found = check_all(&overlapping(script.evidence()));
    let by_order: Vec<_> = found
        .iter()
        .filter(|violation| violation.invariant == checker::version_oracle::INVARIANT)
        .map(|violation| violation.text.as_str())
        .collect();
    assert_eq!(by_order.len(), MAX_REPORTED_VIOLATIONS + 1, "{found:?}");
    assert_eq!(by_order[MAX_REPORTED_VIOLATIONS], "and 6 more");
}
