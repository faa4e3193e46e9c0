//! Compares the calls that runs have sent under faults with the table of calls.

use std::fmt;

use super::call::Call;
use super::table::{self, Row};
use crate::evidence::CallCounts;

/// Which calls have succeeded under faults in any of several runs.
#[derive(Debug, Default)]
pub struct CallCoverage {
    succeeded: usize,
    exempt: usize,
    never_sent: Vec<Call>,
    never_succeeded: Vec<Call>,
}

impl CallCoverage {
    /// Combines the counts of several runs.
    pub fn of<'a>(runs: impl Iterator<Item = &'a CallCounts> + Clone) -> CallCoverage {
        let mut coverage = CallCoverage::default();
        for &call in Call::ALL {
            let successes = runs.clone().filter_map(|counts| counts.get(call.path())).max();
            match (table::row(call), successes) {
                (Row::Exempt(_), _) => coverage.exempt += 1,
                (_, None) => coverage.never_sent.push(call),
                (_, Some(0)) => coverage.never_succeeded.push(call),
                (_, Some(_)) => coverage.succeeded += 1,
            }
        }
        coverage
    }

    /// Returns the paths of the calls that have no success, although the table says that a dedicated client sends them.
    pub fn missed_by_dedicated_clients(&self) -> Vec<&'static str> {
        let missed = self.never_sent.iter().chain(&self.never_succeeded).copied();
        missed.filter(|call| matches!(table::row(*call), Row::SentBy(_))).map(Call::path).collect()
    }

    /// Whether every call has succeeded or is exempt.
    pub fn is_complete(&self) -> bool {
        self.never_sent.is_empty() && self.never_succeeded.is_empty()
    }
}

impl fmt::Display for CallCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CallCoverage { succeeded, exempt, never_sent, never_succeeded } = self;
        let total = Call::ALL.len();
        write!(f, "calls under faults: {succeeded} of {total} succeeded, {exempt} exempt")?;

        for (label, calls) in [("never sent", never_sent), ("never succeeded", never_succeeded)] {
            for &call in calls {
                write!(f, "\n  {label}: {call:?} ({})", table::row(call))?;
            }
        }
        Ok(())
    }
}
