//! Judges a history: by the linearizability checker, and by the invariants that its model does not cover.

use std::collections::{BTreeMap, BTreeSet};

use conclave_checker::history::{
    Action, History, KeyNo, Micros, Operation, Outcome, ShortLivedKeyAction as Short,
};
use conclave_checker::key_model::KeyModel;
use conclave_checker::violation::Violation;
use conclave_checker::{CheckedObjectKind, UNDECIDED, check_history};

use super::history::{Call, Record, is_answered};
use super::plan::Control;

/// The refusals that the workloads can cause. Any other answer to a valid request is a violation.
const EXPECTED_REFUSALS: [&str; 3] = ["KEY_STATE", "VERSION_STATE", "NOT_FOUND"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Conclusion {
    Valid,
    Violation,
    /// The linearizability checker has found a control's deliberate defect.
    Caught,
    HarnessFailure,
}

#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) violations: Vec<Violation>,
    /// Why the phase proves less than it should.
    pub(super) harness_failures: Vec<String>,
    is_control: bool,
    is_caught: bool,
}

impl Verdict {
    pub(super) fn of(records: &[Record]) -> Self {
        let calls: Vec<&Call> = records
            .iter()
            .filter_map(|it| if let Record::Call(call) = it { Some(call) } else { None })
            .collect();
        let control: Option<Control> = records
            .iter()
            .find_map(|it| if let Record::Start { control, .. } = it { *control } else { None });
        let mut verdict = Self {
            violations: Vec::new(),
            harness_failures: Vec::new(),
            is_control: control.is_some(),
            is_caught: false,
        };
        // A history that lacks its end may lack changes, so correct answers could look wrong.
        if records.last() == Some(&Record::End) {
            verdict.check_linearizability(&calls);
            verdict.check_purges(&calls, records);
        }
        verdict.check_answers(&calls);
        verdict.check_records(records);
        verdict.check_completeness(&calls, records);
        // Without a fault, the defect cannot be the cause.
        verdict.is_caught = control.is_some()
            && records.iter().any(|it| matches!(it, Record::Fault(_)))
            && verdict.violations.iter().any(|it| it.invariant == KeyModel::INVARIANT);
        verdict
    }

    pub(super) fn conclusion(&self) -> Conclusion {
        match (self.is_control, self.violations.is_empty()) {
            (true, _) if self.is_caught => Conclusion::Caught,
            (false, false) => Conclusion::Violation,
            (false, true) if self.harness_failures.is_empty() => Conclusion::Valid,
            _ => Conclusion::HarnessFailure,
        }
    }

    fn violated(&mut self, invariant: &'static str, text: String) {
        self.violations.push(Violation::new(invariant, text));
    }

    /// The final reads return each key's revision, so this also finds any lost or doubled change.
    fn check_linearizability(&mut self, calls: &[&Call]) {
        let operation = |call: &&Call| {
            let Call { client, node, invoked, returned, action, .. } = **call;
            Operation {
                client,
                node,
                invoked,
                returned,
                request: None,
                attempts: 1,
                action,
                outcome: call.outcome.clone(),
            }
        };
        let operations = calls.iter().filter(|call| !call.unapproved).map(operation).collect();
        for found in check_history(&History { operations }, None) {
            match found.invariant {
                UNDECIDED => self.harness_failures.push(found.to_string()),
                _ => self.violations.push(found),
            }
        }
    }

    fn check_answers(&mut self, calls: &[&Call]) {
        for call in calls.iter().filter(|call| is_answered(&call.outcome)) {
            let is_expected = |reason: &str| match call.action {
                _ if call.unapproved => ["APPROVAL_REQUIRED", "SAME_PRINCIPAL"].contains(&reason),
                Action::Show(_) => reason == "UNAUTHENTICATED",
                _ => EXPECTED_REFUSALS.contains(&reason),
            };
            match &call.outcome {
                Outcome::Done(_) if call.unapproved => {
                    self.violated("two principals approve", format!("{call:?}"))
                }
                Outcome::Refused(reason) if !is_expected(reason) => {
                    self.violated("valid requests are served", format!("{call:?}"))
                }
                _ => {}
            }
        }
    }

    fn check_purges(&mut self, calls: &[&Call], records: &[Record]) {
        let of_short_keys = || {
            calls.iter().filter_map(|call| {
                if let Action::Short(key, action) = call.action {
                    Some((key, action, call))
                } else {
                    None
                }
            })
        };
        let is_done = |call: &Call| matches!(call.outcome, Outcome::Done(_));
        let purges: BTreeMap<KeyNo, _> = of_short_keys()
            .filter(|it| it.1 == Short::Purge)
            .map(|(key, _, call)| (key, call))
            .collect();
        let purged_at = |key| {
            purges
                .get(&key)
                .filter(|purge| is_done(purge))
                .map_or(Micros::MAX, |purge| purge.returned)
        };
        let mut kept = BTreeSet::new();
        for (key, action, call) in of_short_keys().filter(|it| is_answered(&it.2.outcome)) {
            let must_exist = purges
                .get(&key)
                .is_none_or(|purge| call.returned < purge.invoked || action == Short::Purge);
            if is_done(call) && call.invoked > purged_at(key) {
                self.violated("a purged key never returns", format!("{call:?}"));
            } else if !is_done(call) && must_exist {
                self.violated("acknowledged changes survive", format!("{call:?}"));
            } else if is_done(call) && !purges.contains_key(&key) {
                kept.insert(key);
            }
        }
        for record in records {
            let Record::Scan { node, found } = record else { continue };
            let left: Vec<_> = found.iter().filter(|key| purged_at(**key) < Micros::MAX).collect();
            if !left.is_empty() {
                self.violated(
                    "purged keys are erased",
                    format!("the files of node {node} have the labels of {left:?}"),
                );
            }
            if let Some(key) = kept.iter().find(|key| !found.contains(key)) {
                self.harness_failures.push(format!(
                    "the scan of node {node} misses the label of key {key}, which exists"
                ));
            }
        }
    }

    fn check_records(&mut self, records: &[Record]) {
        let (mut last_epoch, mut digests) = (1, BTreeMap::new());
        for record in records {
            match record {
                Record::Renewal { epoch, .. } => last_epoch = *epoch,
                Record::Unsealing(epochs) if *epochs != [last_epoch] => {
                    self.violated(
                        "exactly one set of shares unseals",
                        format!("epochs {epochs:?} do, and {last_epoch} should"),
                    );
                }
                Record::Digest { node, index, digest }
                    if *digests.entry(index).or_insert(digest) != digest =>
                {
                    self.violated(
                        "replicas agree",
                        format!("node {node} has another digest at index {index}"),
                    );
                }
                Record::Audit { node, problem: Some(problem) } => {
                    self.violated("the audit log verifies", format!("node {node}: {problem}"))
                }
                Record::Finding(text) => self.violated("nodes work and recover", text.clone()),
                Record::HarnessFailure(text) => self.harness_failures.push(text.clone()),
                _ => {}
            }
        }
    }

    /// Finds the reasons for which a history without a violation would prove nothing.
    fn check_completeness(&mut self, calls: &[&Call], records: &[Record]) {
        let has = |wanted: fn(&Record) -> bool| records.iter().any(wanted);
        let healed = records
            .iter()
            .find_map(|it| if let Record::Healed(at) = it { Some(*at) } else { None });
        // Returns whether each key is short-lived, and its number.
        let keys_of = |wanted: &dyn Fn(&Call) -> bool| -> BTreeSet<(bool, KeyNo)> {
            let answered = calls.iter().filter(|call| is_answered(&call.outcome) && wanted(call));
            answered
                .filter_map(|call| {
                    if let Action::Short(key, _) = call.action {
                        Some((true, key))
                    } else {
                        call.action.key().map(|key| (false, key))
                    }
                })
                .collect()
        };
        let is_final = |call: &Call| healed.is_some_and(|at| call.invoked >= at);
        let created = keys_of(&|call| {
            matches!(call.action, Action::Create(_) | Action::Short(_, Short::Create))
        });
        let read = keys_of(&|call| {
            matches!(call.action, Action::Get(_) | Action::Short(_, Short::Get)) && is_final(call)
        });
        let used = keys_of(&|call| {
            matches!(
                (call.action, &call.outcome),
                (Action::Encrypt(_) | Action::Sign(_), Outcome::Done(_))
            )
        });
        let checked = keys_of(&|call| {
            matches!((call.action, &call.outcome), (Action::Decrypt(..), Outcome::Done(_)))
                && is_final(call)
        });
        let nodes_with = |node: fn(&Record) -> Option<u32>| {
            records.iter().filter_map(node).collect::<BTreeSet<_>>()
        };
        let digests =
            nodes_with(|it| if let Record::Digest { node, .. } = it { Some(*node) } else { None });
        let scans =
            nodes_with(|it| if let Record::Scan { node, .. } = it { Some(*node) } else { None });
        let audits =
            nodes_with(|it| if let Record::Audit { node, .. } = it { Some(*node) } else { None });
        let needs = [
            (records.last() == Some(&Record::End), "the history is cut short"),
            (has(|it| matches!(it, Record::Fault(_))), "no fault was injected"),
            (!created.is_empty(), "no change was acknowledged"),
            (
                has(|it| matches!(it, Record::Renewal { is_rekey: true, .. })),
                "no rekey was completed",
            ),
            (
                created.is_subset(&read) && used.is_subset(&checked),
                "a key was not read after the last fault",
            ),
            (
                has(|it| matches!(it, Record::Unsealing(_)))
                    && digests.len() > 1
                    && digests == scans
                    && digests == audits,
                "some final checks are missing",
            ),
            (!self.is_control, "the control's defect was not found"),
        ];
        if self.violations.is_empty() && self.harness_failures.is_empty() {
            self.harness_failures.extend(
                needs.iter().filter(|(is_met, _)| !is_met).map(|(_, text)| (*text).to_owned()),
            );
        }
    }
}

#[cfg(test)]
mod tests;
