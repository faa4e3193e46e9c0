//! Checks that the client history is linearizable: the responses for each key and token must match some sequential
//! execution.
//!
//! There are two independent checkers. The search ([`linearizability`]) uses only what clients observed. The oracle
//! ([`version_oracle`]) also knows the order in which the changes to a key took effect, and needs no search. Both
//! respect real time: an operation that returned before another was invoked precedes it, and events in the same
//! microsecond are concurrent.
//!
//! Source: invariants 8 and 9 of `docs/ARCHITECTURE.md`, and the key lifecycle in `crates/core`.
//!
//! Tests: `.ci/test checker`.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

pub mod concurrency_stats;
mod describe;
pub mod history;
pub mod key_model;
pub mod linearizability;
mod object_kind;
mod timeline;
pub mod token_model;
pub mod version_oracle;
pub mod violation;

use std::collections::BTreeMap;

use history::{Action, History, KeyNo, Operation, Outcome, TokenNo};
use key_model::KeyModel;
use linearizability::{LinearizabilityVerdict, LongestLinearization, TimedCall};
pub use object_kind::CheckedObjectKind;
use object_kind::reveals_state;
use token_model::TokenModel;
use version_oracle::LoggedKeyChange;
use violation::Violation;

/// Maximum number of search steps per key or token, which amounts to a few seconds. A real cluster's history needs
/// about one step per operation.
pub const BUDGET: u64 = 2_000_000;

/// The invariant name reported when a search exhausts its step budget.
pub const UNDECIDED: &str = "linearizability within the budget";

/// For each key, the changes that took effect, in log order.
pub type KeyChangeOrders = BTreeMap<KeyNo, Vec<LoggedKeyChange>>;

/// Checks a history, one key or token at a time. The history must contain every operation that changed a key or token.
/// A key with no entry in `orders` is checked against client observations only.
pub fn check_history(history: &History, orders: Option<&KeyChangeOrders>) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (key, operations) in by(history, Action::key) {
        violations.extend(search::<KeyModel>(&format!("key {key}"), &operations, BUDGET));
        if let Some(order) = orders.and_then(|orders| orders.get(&key)) {
            violations.extend(version_oracle::check(order, &operations));
        }
    }
    for (token, operations) in by(history, token_of) {
        violations.extend(search::<TokenModel>(&format!("token {token}"), &operations, BUDGET));
    }
    violations
}

fn by<K: Ord>(history: &History, of: fn(Action) -> Option<K>) -> BTreeMap<K, Vec<&Operation>> {
    let mut parts: BTreeMap<K, Vec<&Operation>> = BTreeMap::new();
    for operation in &history.operations {
        if let Some(part) = of(operation.action) {
            parts.entry(part).or_default().push(operation);
        }
    }
    parts
}

fn token_of(action: Action) -> Option<TokenNo> {
    match action {
        Action::Revoke(token) | Action::Show(token) => Some(token),
        _ => None,
    }
}

/// Converts an operation for the search. The log orders changes, so an acknowledged one is ranked by its index, if
/// the response has one.
fn call(operation: &Operation) -> TimedCall<(Action, Outcome)> {
    let is_known = operation.outcome != Outcome::Unknown;
    let change = operation.done().filter(|_| operation.action.is_mutation());
    TimedCall {
        op: (operation.action, operation.outcome.clone()),
        invoked: operation.invoked,
        returned: is_known.then_some(operation.returned),
        rank: change.map(|answer| answer.index).filter(|index| *index > 0),
    }
}

fn search<S: CheckedObjectKind>(
    name: &str,
    operations: &[&Operation],
    budget: u64,
) -> Option<Violation> {
    let mut telling = operations.to_vec();
    telling.retain(|operation| reveals_state::<S>(operation));
    let calls: Vec<_> = telling.iter().map(|operation| call(operation)).collect();
    match linearizability::check::<S>(&calls, budget) {
        LinearizabilityVerdict::Linearizable => None,
        LinearizabilityVerdict::Violation(stuck) => {
            Some(Violation::new(S::INVARIANT, explain::<S>(name, &telling, &stuck)))
        }
        LinearizabilityVerdict::Undecided => {
            let text = format!("{name}: nothing is proven of {} operations", calls.len());
            Some(Violation::new(UNDECIDED, text))
        }
    }
}

fn explain<S: CheckedObjectKind>(
    name: &str,
    of: &[&Operation],
    stuck: &LongestLinearization<S::State>,
) -> String {
    let lines = |calls: &[usize]| -> String {
        calls.iter().map(|call| format!("\n    {}", describe::operation(of[*call]))).collect()
    };
    let mut text = format!(
        "{name}: no order explains the answers. At best {} of {} operations have a place, the last:{}\
         \n  Then it is {}, and one of these had to be next:{}",
        stuck.placed,
        of.len(),
        lines(&stuck.last),
        S::show(&stuck.state),
        lines(&stuck.unplaced),
    );
    if let Some(past) = stuck.past {
        text += &format!("\n  With any of them next, this one comes too late:{}", lines(&[past]));
    }
    text
}

#[cfg(test)]
mod tests;
