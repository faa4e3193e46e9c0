//! Invariant: key deletion follows its schedule. No key is destroyed, erased or purged early, late, or despite a
//! blocking registration. A purged key never returns, and a deleted key is never used.
//!
//! From docs/guide/deletion.md: the deletion pipeline with its four durations ("Permissions include their boundary,
//! destroying timers fire strictly after it"), the order of the checks on a deletion, and "Replication-safe time". Only
//! the workload's short-lived keys are checked, in two ways:
//!
//! **The log.** On each member, a key's audit records are replayed on a small independent model. It uses the timestamps
//! in the records, which are cluster time and independent of the node clocks. An impossible record is a violation: for
//! example a timer that fired at or before its deadline, a command that ran before an overdue timer, a purge before the
//! minimum delay, a deletion despite a blocking registration, or any record after the purge. At the end, the member's
//! state must match the model: either a key record in the expected state, with key material unless it was erased, or
//! only a tombstone with the index and time of the purge. No timer may be overdue by more than `LATE_MS` of cluster
//! time, and no cooldown may block a restore.
//!
//! **The clients.** After a purge is acknowledged, or a key that existed is not found, no later request for that key
//! succeeds. After a deletion is acknowledged or observed, no later use succeeds, unless an enable or a restore may
//! have taken effect in between. After a key is observed as destroyed, no cancellation succeeds, unless the key may
//! have been restored in between.
//!
//! Not detected: how promptly a timer fires during the run, since a clock may jump past its deadline; and copies of
//! erased key material outside the state machine.

use super::member_state::{self, MemberAuditLog};
use super::told;
use crate::evidence::{MemberFinalState, RunEvidence};
use crate::workload::deletion_windows::{InstanceDeletionWindows, windows};
use conclave_checker::history::{
    Action, History, KeyNo, ObservedKeyState, Operation, Outcome, ShortLivedKeyAction,
};
use conclave_checker::violation::Violation;
use conclave_core::audit::model::AuditRecord;
use conclave_core::ids::KeyId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::state;
use std::collections::BTreeMap;

use uuid::Uuid;

/// Name of the invariant.
pub const NAME: &str = "a deletion runs its course";

/// How far overdue a timer may be at the end of the run, in milliseconds of cluster time.
const LATE_MS: u64 = 1_000;

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let asked = asked(&evidence.history);
    let of_members = evidence.ends.iter().flat_map(|end| {
        let texts = of_member(end, &asked).into_iter();
        texts.map(|text| format!("node {}: {text}", end.node)).collect::<Vec<_>>()
    });
    let mut texts: Vec<_> = of_members.collect();
    texts.extend(by_key(&evidence.history).values().flat_map(|operations| of_clients(operations)));
    texts.into_iter().map(|text| Violation::new(NAME, text)).collect()
}

/// Returns the clients' actions on short-lived keys, by request ID.
fn asked(history: &History) -> BTreeMap<Uuid, (KeyNo, ShortLivedKeyAction)> {
    let operations = history.operations.iter();
    operations
        .filter_map(|operation| match operation.action {
            Action::Short(key, what) => Some((operation.request?, (key, what))),
            _ => None,
        })
        .collect()
}

/// Replays a member's audit log on the deletion model and describes each violation.
fn of_member(
    end: &MemberFinalState,
    asked: &BTreeMap<Uuid, (KeyNo, ShortLivedKeyAction)>,
) -> Vec<String> {
    let chain = MemberAuditLog::of(end);
    if !chain.is_whole() {
        return Vec::new();
    }
    let mut courses: BTreeMap<KeyId, DeletionModel> = BTreeMap::new();
    let mut texts = Vec::new();
    for record in chain.records().iter().filter(|record| member_state::is_effect(record)) {
        let Some(id) = record.key else { continue };
        if let Some(course) = courses.get_mut(&id) {
            if let Err(why) = course.go_on(record) {
                let (action, at, index) = (&record.action, record.at_ms, record.index);
                texts.push(format!("key {id}: {action} at {at} ms, log index {index}: {why}"));
            }
        } else if let Some((number, ShortLivedKeyAction::Create)) = asked.get(&record.request.0) {
            courses.insert(id, DeletionModel::new(windows(*number)));
        }
    }

    for record in chain.records().iter().filter(|record| record.action == "RestoreKey") {
        let is_short_lived = record.key.is_some_and(|id| courses.contains_key(&id));
        if is_short_lived && record.refused.as_deref() == Some("TOO_EARLY") {
            texts.push(format!("a cooldown blocked the restore at log index {}", record.index));
        }
    }

    let now_ms = member_state::machine(end).cluster_time_ms;
    for (id, course) in &courses {
        let why = course.differs(end, *id).or_else(|| course.overdue(now_ms));
        texts.extend(why.map(|why| format!("key {id} {why}")));
    }
    texts
}

/// A model of one key's progress through the deletion pipeline.
struct DeletionModel {
    windows: &'static InstanceDeletionWindows,
    state: ObservedKeyState,
    /// The key's state when its deletion was requested. A restore returns the key to this state.
    asked_from: ObservedKeyState,
    requested_ms: u64,
    destroyed_ms: u64,
    erased: bool,
    /// Whether a registered resource blocks the key's deletion.
    protected: bool,
    /// Log index and cluster time of the purge.
    purged: (u64, u64),
}

impl DeletionModel {
    fn new(windows: &'static InstanceDeletionWindows) -> DeletionModel {
        DeletionModel {
            windows,
            state: ObservedKeyState::Enabled,
            asked_from: ObservedKeyState::Enabled,
            requested_ms: 0,
            destroyed_ms: 0,
            erased: false,
            protected: false,
            purged: (0, 0),
        }
    }

    /// Returns the key's next timer and its deadline. The timer fires strictly after the deadline.
    fn next_timer(&self) -> Option<(&'static str, u64)> {
        let InstanceDeletionWindows { grace_ms, restore_ms, purge_ms, .. } = self.windows;
        match self.state {
            ObservedKeyState::PendingDeletion => Some(("GraceOver", self.requested_ms + grace_ms)),
            ObservedKeyState::Destroyed if !self.erased => {
                Some(("RestoreWindowOver", self.destroyed_ms + restore_ms))
            }
            ObservedKeyState::Destroyed => Some(("AutoPurge", self.destroyed_ms + purge_ms)),
            ObservedKeyState::Enabled | ObservedKeyState::Disabled | ObservedKeyState::Purged => {
                None
            }
        }
    }

    /// Advances the model by the key's next audit record. Fails if that record is impossible here.
    fn go_on(&mut self, record: &AuditRecord) -> Result<(), String> {
        let at_ms = record.at_ms;
        let next = self.next_timer();
        if member_state::is_timer(record) {
            return match next {
                Some((timer, until)) if timer == record.action && at_ms > until => {
                    self.run(timer, until, record)
                }
                Some((timer, until)) => Err(format!("next is {timer}, after {until} ms")),
                None => Err("no timer of it runs".to_owned()),
            };
        }
        match next {
            Some((timer, until)) if at_ms > until => {
                Err(format!("{timer} had to run before that, after {until} ms"))
            }
            _ => self.obey(record),
        }
    }

    fn run(&mut self, timer: &str, at_ms: u64, record: &AuditRecord) -> Result<(), String> {
        let is_held = record.refused.is_some();
        if is_held != (timer == "GraceOver" && self.protected) {
            return Err(format!("held up: {is_held}, protected: {}", self.protected));
        }
        match timer {
            "GraceOver" if is_held => self.state = ObservedKeyState::Disabled,
            "GraceOver" => self.destroy(at_ms),
            "RestoreWindowOver" => self.erased = true,
            _ => self.purge(at_ms, record.index),
        }
        Ok(())
    }

    fn obey(&mut self, record: &AuditRecord) -> Result<(), String> {
        let at_ms = record.at_ms;
        let purge_from = self.destroyed_ms + self.windows.floor_ms;
        match (record.action.as_str(), self.state) {
            ("DeleteKey", _) if self.protected => {
                return Err("a registration prevents its deletion".to_owned());
            }
            ("DeleteKey", ObservedKeyState::Enabled | ObservedKeyState::Disabled) => {
                (self.asked_from, self.requested_ms) = (self.state, at_ms);
                self.state = ObservedKeyState::PendingDeletion;
            }
            ("CancelDeletion", ObservedKeyState::PendingDeletion) => {
                self.state = ObservedKeyState::Disabled
            }
            ("DeleteNow", ObservedKeyState::PendingDeletion) => self.destroy(at_ms),
            ("RestoreKey", ObservedKeyState::Destroyed) if !self.erased => {
                self.state = self.asked_from
            }
            ("PurgeKey", ObservedKeyState::Destroyed) if at_ms >= purge_from => {
                self.purge(at_ms, record.index);
            }
            ("PurgeKey", ObservedKeyState::Destroyed) => {
                return Err(format!("it can be purged from {purge_from} ms on"));
            }
            ("EnableKey", ObservedKeyState::Disabled) => self.state = ObservedKeyState::Enabled,
            ("RegisterResource", ObservedKeyState::Enabled) => self.protected = true,
            ("UnregisterResource", state) if state < ObservedKeyState::Destroyed => {
                self.protected = false
            }
            (_, state) => return Err(format!("the key is {state:?}")),
        }
        Ok(())
    }

    fn destroy(&mut self, at_ms: u64) {
        (self.state, self.destroyed_ms, self.erased) = (ObservedKeyState::Destroyed, at_ms, false);
        self.protected = false;
    }

    fn purge(&mut self, at_ms: u64, index: u64) {
        (self.state, self.purged) = (ObservedKeyState::Purged, (index, at_ms));
    }

    /// Describes how the member's stored state of the key differs from the model, if it does.
    fn differs(&self, end: &MemberFinalState, id: KeyId) -> Option<String> {
        let state = state::State(&end.records);
        let tombstone = state.tombstone(id.0).map(|stone| (stone.index, stone.purged_at_ms));
        let versions = member_state::versions(end, id);
        let Some(key) = member_state::key(end, id) else {
            let is_empty = versions.is_empty()
                && state.history(id).is_empty()
                && state.registrations(id).is_empty();
            return match self.state {
                ObservedKeyState::Purged if tombstone != Some(self.purged) => Some(format!(
                    "was purged as (index, time) {:?}, its tombstone says {tombstone:?}",
                    self.purged
                )),
                ObservedKeyState::Purged if is_empty => None,
                ObservedKeyState::Purged => {
                    Some("was purged and has left more than a tombstone".to_owned())
                }
                state => Some(format!("is gone, by the log it is {state:?}")),
            };
        };
        let shown = shown(key.state);
        if shown != self.state || tombstone.is_some() {
            let by_log = self.state;
            return Some(format!(
                "is {shown:?} with tombstone {tombstone:?}, by the log {by_log:?}"
            ));
        }
        let has_material = versions.iter().any(|version| version.material.is_some());
        let erased = self.state == ObservedKeyState::Destroyed && self.erased;
        (has_material == erased)
            .then(|| format!("has material: {has_material}, although erased: {erased}"))
    }

    /// Describes the key's next timer if it is more than `LATE_MS` overdue.
    fn overdue(&self, now_ms: u64) -> Option<String> {
        let (timer, until) = self.next_timer()?;
        (now_ms > until.saturating_add(LATE_MS)).then(|| {
            format!("is still {:?} at {now_ms} ms, {timer} was due after {until} ms", self.state)
        })
    }
}

fn shown(state: KeyState) -> ObservedKeyState {
    match state {
        KeyState::Enabled => ObservedKeyState::Enabled,
        KeyState::Disabled | KeyState::Deactivated => ObservedKeyState::Disabled,
        KeyState::PendingDeletion => ObservedKeyState::PendingDeletion,
        KeyState::Destroyed => ObservedKeyState::Destroyed,
    }
}

fn by_key(history: &History) -> BTreeMap<KeyNo, Vec<ShortLivedKeyOperation<'_>>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for operation in &history.operations {
        if let Action::Short(key, what) = operation.action {
            all.entry(key).or_default().push(ShortLivedKeyOperation { what, operation });
        }
    }
    all
}

/// An operation on a short-lived key.
struct ShortLivedKeyOperation<'a> {
    what: ShortLivedKeyAction,
    operation: &'a Operation,
}

impl ShortLivedKeyOperation<'_> {
    fn is_done(&self) -> bool {
        self.operation.done().is_some()
    }

    /// Returns the key state that the response reveals. A successful encryption or decryption reveals none.
    fn seen(&self) -> Option<ObservedKeyState> {
        match &self.operation.outcome {
            Outcome::Done(answer) if !self.operation.action.is_use() => Some(answer.state),
            Outcome::Refused(reason) => {
                // Clients only address keys they created, so `NOT_FOUND` means purged (or a missing registration).
                let is_gone = reason == "NOT_FOUND" && self.what != ShortLivedKeyAction::Unregister;
                (is_gone && self.what != ShortLivedKeyAction::Create)
                    .then_some(ObservedKeyState::Purged)
            }
            _ => None,
        }
    }

    /// Whether this operation returned before `other` was invoked.
    fn is_before(&self, other: &ShortLivedKeyOperation<'_>) -> bool {
        self.operation.returned < other.operation.invoked
    }

    /// Whether this operation may have taken effect between the invocation of `first` and the return of `second`.
    fn is_between(
        &self,
        first: &ShortLivedKeyOperation<'_>,
        second: &ShortLivedKeyOperation<'_>,
    ) -> bool {
        let is_refused = matches!(self.operation.outcome, Outcome::Refused(_));
        let may_come_late = self.operation.outcome == Outcome::Unknown;
        !is_refused
            && self.operation.invoked <= second.operation.returned
            && (may_come_late || self.operation.returned >= first.operation.invoked)
    }
}

/// Describes the impossible sequences of responses that clients observed for one key.
fn of_clients(all: &[ShortLivedKeyOperation<'_>]) -> Vec<String> {
    let done = all.iter().filter(|asked| asked.is_done());
    let found = done.filter_map(|asked| {
        let before = || all.iter().filter(|other| other.is_before(asked));
        let contradicts = |other: &&ShortLivedKeyOperation<'_>| contradicts(all, other, asked);
        let other = before().find(contradicts)?;
        Some(format!("{} after {}", told(asked.operation), told(other.operation)))
    });
    found.collect()
}

/// Whether the key state observed by `seen` makes the success of `later` impossible.
fn contradicts(
    all: &[ShortLivedKeyOperation<'_>],
    seen: &ShortLivedKeyOperation<'_>,
    later: &ShortLivedKeyOperation<'_>,
) -> bool {
    let undone = |by: &[ShortLivedKeyAction]| {
        all.iter().any(|asked| by.contains(&asked.what) && asked.is_between(seen, later))
    };
    let is_use = later.operation.action.is_use();
    match seen.seen() {
        Some(ObservedKeyState::Purged) => true,
        Some(ObservedKeyState::Destroyed)
            if is_use || later.what == ShortLivedKeyAction::Cancel =>
        {
            !undone(&[ShortLivedKeyAction::Restore])
        }
        Some(ObservedKeyState::PendingDeletion) if is_use => {
            !undone(&[ShortLivedKeyAction::Enable, ShortLivedKeyAction::Restore])
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
