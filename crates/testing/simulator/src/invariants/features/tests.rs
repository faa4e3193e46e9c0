//! Tests of which states a probe may see, and the helpers for the tests of the models.

use conclave_testkit::trace::Micros;

use super::narrowed_bindings::Binding;
use super::*;
use crate::feature_history::{
    ChangeRecord, KeyAction, KeyCall, NO_MATCH, OK, OTHER_OBJECT, Rights, WITHDRAWN, WRONG_DATA,
};
use crate::invariants::testing::ScriptedRun;

pub(super) const DENIED: &str = "PERMISSION_DENIED";
pub(super) const ACME: Rights =
    Rights { actions: &[KeyAction::Encrypt, KeyAction::UpdateKey], tenant: Some("acme") };
pub(super) const ENCRYPT_ACME: KeyCall =
    KeyCall { action: KeyAction::Encrypt, tenant: Some("acme"), on_other_key: false };
/// The cluster time of every probe.
pub(super) const NOW_MS: u64 = 1_000_000;

/// Every test gives the check each of these outcomes, so it covers each way to violate the invariant.
const OUTCOMES: [&str; 13] = [
    OK,
    WRONG_DATA,
    NO_MATCH,
    WITHDRAWN,
    DENIED,
    "NOT_FOUND",
    "UNAUTHENTICATED",
    "TOKEN_EXPIRED",
    "KEY_STATE",
    "KEY_KIND",
    OTHER_OBJECT,
    "ALREADY_EXISTS",
    "INTERNAL",
];

pub(super) fn quiet_run() -> RunEvidence {
    ScriptedRun::unsealed().evidence()
}

/// Returns the outcomes that are no violation for a probe after these acknowledged changes.
pub(super) fn accepted<M: Model>(changes: &[M::Change], probe: M::Probe) -> Vec<&'static str> {
    accepted_in::<M>(&quiet_run(), changes, probe)
}

/// Like `accepted`, for a probe at the end of `run`.
pub(super) fn accepted_in<M: Model>(
    run: &RunEvidence,
    changes: &[M::Change],
    probe: M::Probe,
) -> Vec<&'static str> {
    let acknowledged = |&what| ChangeRecord { what, invoked: 0, acknowledged: Some(0) };
    let changes = changes.iter().map(acknowledged).collect();
    accepted_during::<M>(run, changes, probe, [run.ended + 1, run.ended + 2])
}

fn accepted_during<M: Model>(
    run: &RunEvidence,
    changes: Vec<ChangeRecord<M::Change>>,
    what: M::Probe,
    [invoked, returned]: [Micros; 2],
) -> Vec<&'static str> {
    let time_ms = NOW_MS..=NOW_MS;
    let probe = ProbeRecord { what, node: 1, invoked, returned, time_ms, outcome: String::new() };
    let mut history = FeatureHistory { changes, probes: vec![probe], refusal: None };

    let is_accepted = |outcome: &&str| {
        history.probes[0].outcome = (*outcome).to_owned();
        check_history::<M>("test", &history, run).is_empty()
    };
    OUTCOMES.into_iter().filter(is_accepted).collect()
}

#[test]
fn a_probe_may_see_either_state_only_if_it_overlaps_the_change() {
    let run = quiet_run();
    for (acknowledged, interval, outcomes) in [
        (Some(20), [1, 9], &[DENIED][..]),
        (Some(20), [1, 11], &[OK, DENIED]),
        (Some(20), [19, 30], &[OK, DENIED]),
        (Some(20), [21, 30], &[OK]),
        (None, [21, 30], &[OK, DENIED]),
    ] {
        let changes = vec![ChangeRecord { what: Some(ACME), invoked: 10, acknowledged }];
        let found = accepted_during::<Binding>(&run, changes, ENCRYPT_ACME, interval);
        assert_eq!(found, outcomes, "{interval:?}");
    }
}

#[test]
fn a_probe_that_is_dated_after_its_response_is_a_violation() {
    assert_eq!(accepted_during::<Binding>(&quiet_run(), vec![], ENCRYPT_ACME, [2, 1]), [""; 0]);
}
