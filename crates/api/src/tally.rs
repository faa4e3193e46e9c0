//! Key usage counters. Each node counts uses as it audits them, and reports to the cluster every few seconds. A report
//! whose response is lost is resent with the same sequence number, so that each use counts once.

use crate::gate::Gate;
use crate::mutate::Mutations;
use conclave_core::command::{Command, Count, CountUses};
use conclave_core::entry::Caller;
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::journal::{Operation, Use, Verdict};
use conclave_core::limits::COUNTS_PER_ENTRY;
use conclave_core::model::{Report, hour_of};
use conclave_core::outcome::Outcome;
use conclave_core::seams::{Entropy, random_uuid};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Interval between usage reports.
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// Delay after a full report, so that a workload spread over many keys cannot flood the cluster with reports.
const REPORT_AGAIN: Duration = Duration::from_secs(1);
/// Timeout for committing one usage report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of unreported counters held in memory: about 10 MB.
const MOST_WAITING: usize = 100_000;

/// Identifies one usage counter: key version, operation, principal and hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    key: KeyId,
    version: u32,
    operation: Operation,
    principal: PrincipalId,
    hour: u32,
}

/// The value of a usage counter: the number of uses and the time of the last one.
#[derive(Clone, Copy, Debug, Default)]
struct Counted {
    count: u64,
    last_ms: u64,
}

type Counts = BTreeMap<Kind, Counted>;

/// Counts the key uses that this node has not reported to the cluster yet.
#[derive(Default)]
pub(crate) struct Tally(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// The most recently used counter, kept outside the map because consecutive uses usually share a counter.
    newest: Option<(Kind, Counted)>,
    others: Counts,
}

impl Tally {
    /// Counts the successful uses. Returns the number of uses dropped because the counter table is full.
    pub(crate) fn add(&self, uses: &[Use]) -> u64 {
        let mut waiting = self.0.lock();
        let granted = uses.iter().filter(|used| used.verdict == Verdict::Ok);
        granted.map(|used| waiting.add(used)).sum()
    }

    fn take(&self) -> Counts {
        let mut waiting = self.0.lock();
        waiting.put_away();
        std::mem::take(&mut waiting.others)
    }
}

impl Waiting {
    fn add(&mut self, used: &Use) -> u64 {
        let (Some(key), Some(version)) = (used.key, used.version) else { return 0 };
        let mut lost = 0;
        let (operation, principal) = (used.operation, used.principal);
        let kind = Kind { key, version, operation, principal, hour: hour_of(used.at_ms) };
        if self.newest.is_none_or(|(newest, _)| newest != kind) {
            lost = self.put_away();
            self.newest = Some((kind, Counted::default()));
        }
        if let Some((_, counted)) = &mut self.newest {
            counted.count += 1;
            counted.last_ms = counted.last_ms.max(used.at_ms);
        }
        lost
    }

    /// Merges the most recent counter into the map. Returns the number of uses dropped because the map is full.
    fn put_away(&mut self) -> u64 {
        let Some((kind, counted)) = self.newest.take() else { return 0 };
        if self.others.len() >= MOST_WAITING && !self.others.contains_key(&kind) {
            return counted.count;
        }
        let before = self.others.entry(kind).or_default();
        before.count += counted.count;
        before.last_ms = before.last_ms.max(counted.last_ms);
        0
    }
}

/// Reports this node's key usage counts to the cluster through the replicated log.
pub(crate) struct Reporter {
    gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<Mutations>,
    work: tokio::sync::Mutex<Work>,
}

#[derive(Default)]
struct Work {
    /// The last report, and whether it is still unacknowledged.
    last: Option<(CountUses, bool)>,
    /// The counts that did not fit into the last report.
    left: Counts,
}

impl Reporter {
    pub(crate) fn new(
        gate: Arc<Gate>,
        entropy: Arc<dyn Entropy>,
        mutations: Arc<Mutations>,
    ) -> Reporter {
        Reporter { gate, entropy, mutations, work: tokio::sync::Mutex::default() }
    }

    /// Runs the periodic reporting loop. Never returns.
    pub(crate) async fn keep_reporting(&self) {
        loop {
            let is_done = self.report().await.unwrap_or(true);
            tokio::time::sleep(if is_done { REPORT_EVERY } else { REPORT_AGAIN }).await;
        }
    }

    /// Reports all pending counts. Returns false if a report fails, in which case its counts stay queued.
    pub(crate) async fn report_all(&self) -> bool {
        loop {
            match self.report().await {
                Some(false) => {}
                Some(true) => return true,
                None => return false,
            }
        }
    }

    /// Proposes one report. Returns whether it was the last pending one, or `None` if it was not acknowledged.
    async fn report(&self) -> Option<bool> {
        let mut work = self.work.lock().await;
        let is_repeated = matches!(work.last, Some((_, true)));
        let Some(report) = self.next(&mut work) else { return Some(true) };
        let command = Command::CountUses(report);
        let answer = self.mutations.propose_own(Caller::Cluster, command, REPORT_TIMEOUT).await;
        let is_counted = answer.is_ok_and(|it| matches!(it.outcome, Outcome::Done(_)));
        if let Some((_, is_missing)) = &mut work.last {
            *is_missing = !is_counted;
        }
        is_counted.then_some(work.left.is_empty() && !is_repeated)
    }

    /// Returns the unacknowledged report if there is one, or else builds the next report.
    fn next(&self, work: &mut Work) -> Option<CountUses> {
        let last = work.last.as_ref();
        if let Some((report, true)) = last {
            return Some(report.clone());
        }
        let report = match last {
            Some((before, _)) => Report { number: before.report.number + 1, ..before.report },
            None => Report { process: random_uuid(&*self.entropy), number: 1 },
        };
        if work.left.is_empty() {
            work.left = self.gate.tally.take();
        }
        let first = std::iter::from_fn(|| work.left.pop_first()).take(COUNTS_PER_ENTRY);
        let counts: Vec<_> = first
            .map(|(kind, counted)| Count {
                key: kind.key,
                version: kind.version,
                operation: kind.operation,
                principal: kind.principal,
                count: counted.count,
                last_ms: counted.last_ms,
            })
            .collect();
        if counts.is_empty() {
            return None;
        }
        let member = self.gate.replica().member_id();
        let report = CountUses { member, report, counts };
        work.last = Some((report.clone(), true));
        Some(report)
    }
}

#[cfg(test)]
mod tests;
