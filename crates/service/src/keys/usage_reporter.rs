//! Reports this node's usage counters to the cluster every few seconds. A report whose response is lost is sent again under
//! the same number, so that each use counts once.

use super::usage_counters::UsageCounterMap;
use crate::request::mutation::MutationPipeline;
use crate::request::node_context::NodeContext;
use conclave_core::keys::usage_counts::UsageReportId;
use conclave_core::limits::COUNTS_PER_ENTRY;
use conclave_core::machine::command::{Command, CountUses, KeyUseCount};
use conclave_core::machine::entry::Caller;
use conclave_core::machine::outcome::Outcome;
use conclave_core::ports::platform::{Entropy, random_uuid};
use std::sync::Arc;
use std::time::Duration;

/// Interval between usage reports.
const USAGE_REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Delay after a full report, so that a workload spread over many keys cannot flood the cluster with reports.
const FULL_REPORT_DELAY: Duration = Duration::from_secs(1);

/// Timeout for committing one usage report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Reports this node's key usage counts to the cluster through the replicated log.
pub struct UsageReporter {
    ctx: Arc<NodeContext>,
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
        ctx: Arc<NodeContext>,
        entropy: Arc<dyn Entropy>,
        mutations: Arc<MutationPipeline>,
    ) -> Self {
        Self { ctx, entropy, mutations, work: tokio::sync::Mutex::default() }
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
    pub async fn report_all(&self) -> bool {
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
            work.left = self.ctx.tally.take();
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
        let member = self.ctx.replica().member_id();
        let report = CountUses { member, report, counts };
        work.last = Some((report.clone(), true));
        Some(report)
    }
}
