//! Invariant: a witness is never unsealed, accepts no share and uses no key.
//!
//! From docs/design/sites.md. A simulated witness is not told its role in its configuration, so only the replicated state
//! protects the keys.
//!
//! Not detected: a share or a wrapping key that a witness receives and discards.

use super::told;
use crate::evidence::RunEvidence;
use conclave_checker::history::Action;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "a witness holds no keys";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let unsealed =
        evidence.unsealed_witnesses.iter().map(|node| format!("node {node} was unsealed"));

    let served = evidence.history.operations.iter().filter(|operation| {
        let needs_keys =
            operation.action.is_use() || matches!(operation.action, Action::SubmitShare(_));
        needs_keys
            && operation.done().is_some()
            && evidence.plan.sites.witnesses.contains(&operation.node)
    });
    unsealed.chain(served.map(told)).map(|text| Violation::new(NAME, text)).collect()
}
