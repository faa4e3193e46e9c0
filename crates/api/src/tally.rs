//! How often keys are used. Each node counts where it records uses, and reports to the cluster every few seconds. A report
//! whose answer is lost is given again under its number, so each use counts once.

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

/// Pause between two reports …
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// … and after one that was full: keys that are many and used in turn must not keep the cluster busy with counting.
const REPORT_AGAIN: Duration = Duration::from_secs(1);
/// How long the cluster may take to accept one.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Counts that wait here: some 10 MB.
const MOST_WAITING: usize = 100_000;

/// What is counted by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    key: KeyId,
    version: u32,
    operation: Operation,
    principal: PrincipalId,
    hour: u32,
}

/// How often, and when last.
#[derive(Clone, Copy, Debug, Default)]
struct Counted {
    count: u64,
    last_ms: u64,
}

type Counts = BTreeMap<Kind, Counted>;

/// Uses that the cluster does not know of yet.
#[derive(Default)]
pub(crate) struct Tally(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// Mostly the next use is like the last one.
    newest: Option<(Kind, Counted)>,
    others: Counts,
}

impl Tally {
    /// Counts the uses that were granted. Gives how many there was no room for.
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

    /// Gives how many uses there was no room for.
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

/// Tells the cluster.
pub(crate) struct Reporter {
    gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<Mutations>,
    work: tokio::sync::Mutex<Work>,
}

#[derive(Default)]
struct Work {
    /// The last report, and whether its answer is still missing.
    last: Option<(CountUses, bool)>,
    /// Those that did not fit into it.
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

    /// Reports for as long as it is polled.
    pub(crate) async fn keep_reporting(&self) {
        loop {
            let is_done = self.report().await.unwrap_or(true);
            tokio::time::sleep(if is_done { REPORT_EVERY } else { REPORT_AGAIN }).await;
        }
    }

    /// Reports everything that was counted by now. What cannot be reported stays: gives whether nothing did.
    pub(crate) async fn report_all(&self) -> bool {
        loop {
            match self.report().await {
                Some(false) => {}
                Some(true) => return true,
                None => return false,
            }
        }
    }

    /// Gives one report, and says whether it was the last one; `None`: the cluster does not take it now.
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

    /// The report that has no answer yet, or the next one.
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
