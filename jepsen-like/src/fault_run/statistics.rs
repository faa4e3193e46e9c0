//! Counts, latencies and availability of a phase, from its start to the end of its last fault.

use std::collections::BTreeMap;

use conclave_checker::history::{Action, Micros, Outcome};

use super::history::{Call, Fault, Protocol, Record, is_answered};

/// The cluster counts as available in a window of this length if any client gets an answer in it.
const AVAILABILITY_WINDOW: Micros = 100_000;

/// The calls that returned in some span of time.
#[derive(Default)]
pub(super) struct CallCounts {
    /// The latencies of the answered calls, in ascending order.
    latencies: Vec<Micros>,
    pub(super) unavailable: usize,
    pub(super) unknown: usize,
}

impl CallCounts {
    pub(super) fn of<'a>(calls: impl IntoIterator<Item = &'a Call>) -> Self {
        let mut counts = Self::default();
        for call in calls {
            match &call.outcome {
                outcome if is_answered(outcome) => {
                    counts.latencies.push(call.returned - call.invoked)
                }
                Outcome::Unknown => counts.unknown += 1,
                _ => counts.unavailable += 1,
            }
        }
        counts.latencies.sort_unstable();
        counts
    }

    pub(super) fn answered(&self) -> usize {
        self.latencies.len()
    }

    /// Returns a percentile of the latency of answered calls, in milliseconds.
    pub(super) fn latency_ms(&self, percentile: usize) -> Option<f64> {
        self.latencies
            .get(self.latencies.len() * percentile / 100)
            .map(|micros| *micros as f64 / 1e3)
    }
}

pub(super) struct Statistics<'a> {
    /// In the order in which they returned.
    pub(super) calls: Vec<&'a Call>,
    pub(super) faults: Vec<&'a Fault>,
    pub(super) rekeys: usize,
    pub(super) rotations: usize,
    pub(super) begun: Micros,
    pub(super) ended: Micros,
}

impl<'a> Statistics<'a> {
    pub(super) fn of(records: &'a [Record]) -> Self {
        let mut all = Self {
            calls: Vec::new(),
            faults: Vec::new(),
            rekeys: 0,
            rotations: 0,
            begun: 0,
            ended: 0,
        };
        for record in records.iter().take_while(|record| !matches!(record, Record::Healed(_))) {
            match record {
                Record::Call(call) => all.calls.push(call),
                Record::Fault(fault) => all.faults.push(fault),
                Record::Renewal { is_rekey: true, .. } => all.rekeys += 1,
                Record::Renewal { .. } => all.rotations += 1,
                _ => {}
            }
        }
        all.calls.sort_by_key(|call| call.returned);
        (all.begun, all.ended) = all
            .calls
            .first()
            .zip(all.calls.last())
            .map_or((0, 0), |(first, last)| (first.returned, last.returned));
        all
    }

    fn answers(&self) -> impl Iterator<Item = &Call> {
        self.calls.iter().copied().filter(|call| is_answered(&call.outcome))
    }

    /// Returns the share of the windows with an answer, in percent.
    pub(super) fn availability(&self) -> f64 {
        let mut windows: Vec<_> =
            self.answers().map(|call| (call.returned - self.begun) / AVAILABILITY_WINDOW).collect();
        windows.dedup();
        100.0 * windows.len() as f64 / ((self.ended - self.begun) / AVAILABILITY_WINDOW + 1) as f64
    }

    /// Returns the longest time without an answer, in seconds.
    pub(super) fn longest_pause(&self) -> f64 {
        let pauses = self
            .answers()
            .zip(self.answers().skip(1))
            .map(|(earlier, later)| later.returned - earlier.returned);
        pauses.max().unwrap_or_default() as f64 / 1e6
    }

    /// Counts the answered calls by workload and protocol.
    pub(super) fn workloads(&self) -> BTreeMap<(&'static str, Protocol), usize> {
        let mut counts = BTreeMap::new();
        for call in self.answers() {
            let workload = match call.action {
                _ if call.unapproved => "deletion without approval",
                Action::Short(..) => "purge",
                Action::Show(_) | Action::Revoke(_) => "credentials",
                Action::Get(_) => "read",
                Action::Sign(_) => "sign",
                Action::Encrypt(_) => "encrypt",
                Action::Decrypt(..) => "decrypt or verify",
                _ => "change",
            };
            *counts.entry((workload, call.protocol)).or_default() += 1;
        }
        counts
    }
}
