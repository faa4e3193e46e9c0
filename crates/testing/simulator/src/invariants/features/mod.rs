//! The invariants of narrowed bindings, grants, logins, objects, derived keys and `WatchKeys`. Each replays the changes of its client on a
//! model that is written from the manual.
//!
//! From docs/ARCHITECTURE.md, invariants 9 and 10: a probe sees every change that was acknowledged before it began, and none
//! that began after it returned. Its outcome must fit one of the states in between. No valid change may be refused.
//!
//! Not detected: two probes that see a pending change in the wrong order, and what a restore does to these features.

pub mod derived_keys;
pub mod grants;
pub mod logins;
pub mod narrowed_bindings;
pub mod objects;
pub mod watch_keys;

use std::collections::BTreeSet;
use std::fmt::Debug;

use conclave_checker::violation::Violation;

use crate::evidence::RunEvidence;
use crate::feature_history::{FeatureHistory, ProbeRecord};

/// The state of a feature. The default is the state after the setup.
trait Model: Clone + Default {
    type Change: Copy + Debug;
    type Probe: Debug;

    fn apply(&mut self, change: Self::Change);

    /// Returns the correct outcomes of a probe in this state. There are several if a fault may have decided.
    fn outcomes(&self, probe: &ProbeRecord<Self::Probe>, run: &RunEvidence) -> Vec<&'static str>;
}

/// Returns the violations of the invariant `name` in a history.
fn check_history<M: Model>(
    name: &'static str,
    history: &FeatureHistory<M::Change, M::Probe>,
    run: &RunEvidence,
) -> Vec<Violation> {
    let changes = &history.changes;
    let mut state = M::default();
    let mut states = vec![state.clone()];
    for change in changes {
        state.apply(change.what);
        states.push(state.clone());
    }

    let mut texts = Vec::from_iter(history.refusal.clone());
    for probe in &history.probes {
        let ProbeRecord { what, node, invoked, returned, outcome, .. } = probe;
        let certain =
            changes.partition_point(|change| change.acknowledged.is_some_and(|at| at < *invoked));
        let possible = changes.partition_point(|change| change.invoked <= *returned);
        // No state fits a check that a node has dated after its own response.
        let visible = if invoked <= returned { &states[certain..=possible] } else { &[] };
        let correct: BTreeSet<&str> =
            visible.iter().flat_map(|state| state.outcomes(probe, run)).collect();

        if !correct.contains(outcome.as_str()) {
            let last = changes[..certain].last();
            texts.push(format!(
                "{what:?} at node {node} ({invoked} to {returned} µs) got {outcome}, not one of \
                 {correct:?}; the last acknowledged change is {last:?}"
            ));
        }
    }
    texts.into_iter().map(|text| Violation::new(name, text)).collect()
}

#[cfg(all(test, debug_assertions))]
mod mutant_tests;
#[cfg(test)]
mod tests;
