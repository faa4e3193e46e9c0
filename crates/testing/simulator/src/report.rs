//! The result of a simulation run: statistics and invariant violations.

use std::fmt;

use conclave_core::state::State;

use super::evidence::{CallCounts, DecryptProbeResults, NodeStopReason, RunEvidence};
use super::invariants;
use super::net::NetStats;
use super::plan::MaintenancePlan;
use conclave_checker::concurrency_stats::ConcurrencyStats;
use conclave_checker::violation::Violation;
use conclave_testkit::trace::{Micros, Trace};

/// The result of a simulation run. Two runs of the same plan give equal reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulationReport {
    /// Seed of the plan.
    pub seed: u64,
    /// Hex hash of the trace, which covers every message, disk write and response.
    pub hash: String,
    /// Number of events in the trace.
    pub events: u64,
    /// Total simulated time, from the first node start to the last check.
    pub simulated: Micros,
    /// Simulated time during which faults were injected.
    pub under_faults: Micros,
    /// Counts of the client operations: in total, overlapping another one, and with an unknown outcome.
    pub overlap: ConcurrencyStats,
    /// The RPCs that clients sent while faults were injected.
    pub calls_under_faults: CallCounts,
    /// Counters of the network messages that were sent, lost, duplicated and so on.
    pub net: NetStats,
    /// Number of node incarnations, that is, of node starts including restarts.
    pub lives: usize,
    /// What the maintenance achieved; `None` if the plan has none.
    pub maintenance: Option<MaintenanceCounts>,
    /// The number of sites that were cut off after healing.
    pub site_outages: usize,
    /// The number of writes and deletions in the bucket.
    pub bucket_changes: usize,
    /// The number of requests to the bucket that a fault has hit.
    pub bucket_failures: usize,
    /// The invariant violations that were found.
    pub violations: Vec<Violation>,
    /// The time by which the violation had occurred, if any, in milliseconds since the start of the faults.
    pub violated_by_ms: Option<u64>,
    /// The human-readable event log, if the run kept one.
    pub lines: Vec<String>,
}

impl SimulationReport {
    /// Checks all invariants against `evidence` and builds the report.
    pub fn new(evidence: &RunEvidence, trace: &Trace, net: NetStats) -> SimulationReport {
        let violations = invariants::check_all(evidence);
        SimulationReport {
            seed: evidence.plan.seed,
            hash: trace.hash().to_hex().to_string(),
            events: trace.events(),
            simulated: evidence.ended,
            under_faults: evidence.healed - evidence.ready,
            overlap: ConcurrencyStats::of(&evidence.history),
            calls_under_faults: evidence.calls_under_faults.clone(),
            net,
            lives: evidence.lives.len(),
            maintenance: (evidence.plan.maintenance != MaintenancePlan::default())
                .then(|| MaintenanceCounts::of(evidence)),
            site_outages: evidence.sites.outages.len(),
            bucket_changes: evidence.bucket.changes.len(),
            bucket_failures: evidence.bucket.failed.len(),
            violated_by_ms: (!violations.is_empty()).then(|| violated_by_ms(evidence)),
            violations,
            lines: trace.lines(),
        }
    }
}

/// Returns the time of an unexpected fatal node error, or else the end of the faults, as only those errors are timed.
fn violated_by_ms(evidence: &RunEvidence) -> u64 {
    let fatal = evidence.lives.iter().find_map(|life| match &life.ended {
        Some((at, NodeStopReason::Fatal { excused: false, .. })) => Some(*at),
        _ => None,
    });
    fatal.unwrap_or(evidence.healed).saturating_sub(evidence.ready) / 1_000
}

impl fmt::Display for SimulationReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {} hash {} {} s simulated, {} s under faults, {} lives, {}, {} events, \
             {} messages, {} snapshots",
            self.seed,
            &self.hash[..16],
            self.simulated / 1_000_000,
            self.under_faults / 1_000_000,
            self.lives,
            self.overlap,
            self.events,
            self.net.messages,
            self.net.snapshots,
        )?;
        if let Some(counts) = &self.maintenance {
            write!(f, ", {counts}")?;
        }
        if self.site_outages > 0 {
            write!(f, ", {} sites cut off", self.site_outages)?;
        }
        if self.bucket_changes > 0 {
            write!(
                f,
                ", {} changes and {} failures of the bucket",
                self.bucket_changes, self.bucket_failures
            )?;
        }

        for violation in &self.violations {
            write!(f, "\n  VIOLATION {violation}")?;
        }
        Ok(())
    }
}

/// Counts that show that a run's maintenance really happened, since its invariants hold trivially otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceCounts {
    /// Key versions that have reached their usage limit.
    pub versions_at_limit: usize,
    /// Rekeys that have switched to new shares.
    pub rekeys: usize,
    /// Wrapping keys that were replaced and retired.
    pub wrapping_keys_retired: usize,
    /// Key versions that decrypted after the rekeys or wrapping-key rotations and a power loss.
    pub decrypted_after_renewals: usize,
    /// Versions that decrypted after the restore.
    pub decrypted_after_restore: usize,
    /// Erased key versions that a disk was searched for after a receipt.
    pub erased_versions_searched: usize,
    /// Erasure passes that were interrupted by a kill or a power loss.
    pub passes_interrupted: usize,
}

impl MaintenanceCounts {
    fn of(evidence: &RunEvidence) -> MaintenanceCounts {
        let Some(end) = evidence.ends.first() else { return MaintenanceCounts::default() };
        let state = State(&end.records);
        let audit = state.audit(0, usize::MAX);
        let done = |action: &str| {
            audit
                .iter()
                .filter(|record| record.action == action && record.refused.is_none())
                .count()
        };
        let limit = evidence.plan.maintenance.usage_limit;
        let limited = evidence.encryptions.keys();
        let limited = limited.filter_map(|&(key, version)| state.version(key, version));
        let decrypted = |tried: &[DecryptProbeResults]| {
            tried.iter().filter(|it| it.after_enabling.is_ok()).count()
        };
        let (renewed, restored) = (&evidence.after_renewals, evidence.restored.iter().flatten());
        MaintenanceCounts {
            versions_at_limit: limited.filter(|version| version.reserved == limit).count(),
            rekeys: done("SwitchShares"),
            wrapping_keys_retired: done("RetireWrappingKey"),
            decrypted_after_renewals: renewed.iter().map(|it| decrypted(&it.decryptions)).sum(),
            decrypted_after_restore: restored.map(|it| decrypted(&it.decryptions)).sum(),
            erased_versions_searched: evidence.erasure.searched,
            passes_interrupted: evidence.erasure.interrupted,
        }
    }
}

impl fmt::Display for MaintenanceCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} versions at their limit, {} rekeys, {} wrapping keys retired, {} versions decrypted afterwards, \
             {} after the restore, {} searched for after an erasure, {} passes interrupted",
            self.versions_at_limit,
            self.rekeys,
            self.wrapping_keys_retired,
            self.decrypted_after_renewals,
            self.decrypted_after_restore,
            self.erased_versions_searched,
            self.passes_interrupted,
        )
    }
}
