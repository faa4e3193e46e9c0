//! Key usage counters. Each node counts uses as it audits them, and reports to the cluster every few seconds. A report
//! whose response is lost is resent with the same sequence number, so that each use counts once.

use crate::gate::NodeContext;
use crate::mutate::MutationPipeline;
use conclave_core::command::{Command, CountUses, KeyUseCount};
use conclave_core::entry::Caller;
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::journal::{AuditOutcome, JournalRecord, Operation};
use conclave_core::limits::COUNTS_PER_ENTRY;
use conclave_core::model::{UsageReportId, hour_of};
use conclave_core::outcome::Outcome;
use conclave_core::seams::{Entropy, random_uuid};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Interval between usage reports.
const USAGE_REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Delay after a full report, so that a workload spread over many keys cannot flood the cluster with reports.
const FULL_REPORT_DELAY: Duration = Duration::from_secs(1);
/// Timeout for committing one usage report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of unreported counters held in memory: about 10 MB.
const MAX_UNREPORTED_COUNTERS: usize = 100_000;

/// Identifies one usage counter: key version, operation, principal and hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct UsageCounterKey {
    key: KeyId,
    version: u32,
    operation: Operation,
    principal: PrincipalId,
    hour: u32,
}

/// The value of a usage counter: the number of uses and the time of the last one.
#[derive(Clone, Copy, Debug, Default)]
struct UsageCounterValue {
    count: u64,
    last_ms: u64,
}

type UsageCounterMap = BTreeMap<UsageCounterKey, UsageCounterValue>;

/// Counts the key uses that this node has not reported to the cluster yet.
#[derive(Default)]
pub(crate) struct UsageCounters(Mutex<UnreportedUsage>);

#[derive(Default)]
struct UnreportedUsage {
    /// The most recently used counter, kept outside the map because consecutive uses usually share a counter.
    newest: Option<(UsageCounterKey, UsageCounterValue)>,
    others: UsageCounterMap,
}

impl UsageCounters {
    /// Counts the successful uses. Returns the number of uses dropped because the counter table is full.
    pub(crate) fn add(&self, uses: &[JournalRecord]) -> u64 {
        let mut waiting = self.0.lock();
        let granted = uses.iter().filter(|used| used.verdict == AuditOutcome::Ok);
        granted.map(|used| waiting.add(used)).sum()
    }

    fn take(&self) -> UsageCounterMap {
        let mut waiting = self.0.lock();
        waiting.merge_newest();
        std::mem::take(&mut waiting.others)
    }
}

impl UnreportedUsage {
    fn add(&mut self, used: &JournalRecord) -> u64 {
        let (Some(key), Some(version)) = (used.key, used.version) else { return 0 };
        let mut lost = 0;
        let (operation, principal) = (used.operation, used.principal);
        let kind =
            UsageCounterKey { key, version, operation, principal, hour: hour_of(used.at_ms) };
        if self.newest.is_none_or(|(newest, _)| newest != kind) {
            lost = self.merge_newest();
            self.newest = Some((kind, UsageCounterValue::default()));
        }
        if let Some((_, counted)) = &mut self.newest {
            counted.count += 1;
            counted.last_ms = counted.last_ms.max(used.at_ms);
        }
        lost
    }

    /// Merges the most recent counter into the map. Returns the number of uses dropped because the map is full.
    fn merge_newest(&mut self) -> u64 {
        let Some((kind, counted)) = self.newest.take() else { return 0 };
        if self.others.len() >= MAX_UNREPORTED_COUNTERS && !self.others.contains_key(&kind) {
            return counted.count;
        }
        let before = self.others.entry(kind).or_default();
        before.count += counted.count;
        before.last_ms = before.last_ms.max(counted.last_ms);
        0
    }
}

/// Reports this node's key usage counts to the cluster through the replicated log.
pub(crate) struct UsageReporter {
    gate: Arc<NodeContext>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<MutationPipeline>,
    work: tokio::sync::Mutex<UsageReporterState>,
}

#[derive(Default)]
struct UsageReporterState {
    /// The last report, and whether it is still unacknowledged.
    last: Option<(CountUses, bool)>,
    /// The counts that did not fit into the last report.
    left: UsageCounterMap,
}

impl UsageReporter {
    pub(crate) fn new(
        gate: Arc<NodeContext>,
        entropy: Arc<dyn Entropy>,
        mutations: Arc<MutationPipeline>,
    ) -> UsageReporter {
        UsageReporter { gate, entropy, mutations, work: tokio::sync::Mutex::default() }
    }

    /// Runs the periodic reporting loop. Never returns.
    pub(crate) async fn keep_reporting(&self) {
        loop {
            let is_done = self.report().await.unwrap_or(true);
            tokio::time::sleep(if is_done { USAGE_REPORT_INTERVAL } else { FULL_REPORT_DELAY })
                .await;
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
    fn next(&self, work: &mut UsageReporterState) -> Option<CountUses> {
        let last = work.last.as_ref();
        if let Some((report, true)) = last {
            return Some(report.clone());
        }
        let report = match last {
            Some((before, _)) => {
                UsageReportId { number: before.report.number + 1, ..before.report }
            }
            None => UsageReportId { process: random_uuid(&*self.entropy), number: 1 },
        };
        if work.left.is_empty() {
            work.left = self.gate.tally.take();
        }
        let first = std::iter::from_fn(|| work.left.pop_first()).take(COUNTS_PER_ENTRY);
        let counts: Vec<_> = first
            .map(|(kind, counted)| KeyUseCount {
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
