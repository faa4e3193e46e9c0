//! Invariant: no key use is counted twice in the usage counters.
//!
//! From docs/design/audit-and-events.md#usage-counts: a node resends a usage report whose response was lost.
//!
//! Not detected: a double count that is offset by uses lost in a node crash, or by a purged key.

use conclave_core::state::State;

use crate::evidence::RunEvidence;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "no use counts twice";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let ends = evidence.ends.iter().filter_map(|end| {
        let state = State(&end.records);
        let keys = state.keys(None, usize::MAX).into_iter();
        let used = keys.flat_map(|key| state.usage(key.id, 0)).flat_map(|record| record.uses);
        let counted: u64 = used.map(|used| used.count).sum();
        let recorded = evidence.uses_of_keys;
        (counted > recorded).then(|| {
            let what =
                format!("node {}: {counted} uses are counted, {recorded} recorded", end.node);
            Violation::new(NAME, what)
        })
    });
    ends.collect()
}
