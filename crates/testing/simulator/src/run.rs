//! Executes one simulation run: setup, fault injection, healing, liveness probes and invariant checks.

use crate::workload::{custodians, deletion_windows, late_approvals};
use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use conclave_core::audit::model::AuditRecord;
use conclave_core::ports::replica::Replica;
use conclave_core::state::record_store::{MemoryRecords, Records, RecordsRead, Table};
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::{ELECTION, HEARTBEAT, PROGRESS_TIMEOUT, SimCluster};
use super::evidence::{
    CallCounts, LateApprovalHistory, LivenessProbeResult, MemberFinalState, RunEvidence,
};
use super::maintenance::MaintenanceTasks;
use super::nemesis::Nemesis;
use super::net::RunningFlag;
use super::plan::{LateApprovalPlan, SimulationPlan};
use super::recorder::HistoryRecorder;
use super::report::SimulationReport;
use super::workload::{Workload, WorkloadClient};
use crate::cluster::panics;
use crate::site_probes::SiteProbes;
use crate::workload::calls::DrawnCalls;
use crate::workload::custodians::Custodians;
use crate::workload::features::FeatureClients;
use conclave_checker::history::Action;
use conclave_storage::ControlAuditFiles;
use conclave_testkit::SeededRng;
use conclave_testkit::trace::{Micros, Trace};

/// Interval at which the members' state digests are collected for comparison.
const DIGEST_INTERVAL: Duration = Duration::from_millis(250);

/// Client numbers of the special-purpose clients, outside the range of the plan's ordinary clients.
const TOKEN_USER_CLIENT: u32 = 500;
const TOKEN_REVOKER_CLIENT: u32 = 510;
const NEMESIS_CLIENT: u32 = 520;
const LIVENESS_CLIENT: u32 = 530;
const SHORT_KEY_CLIENT: u32 = 600;
const APPROVAL_CLIENT: u32 = 540;
const OPERATOR_CLIENT: u32 = 550;

/// Number of clients that work with short-lived keys.
const SHORT_CLIENTS: u32 = 3;

/// Limit on a run's simulated time, several times what the longest run needs. Without it, waiting for a broken cluster
/// would exhaust memory.
const MAX_RUN_TIME: Duration = Duration::from_mins(8);

/// Idle time after the liveness probes, in which the cluster must fire its due timers without client requests.
const REST: Duration = Duration::from_secs(5);

/// Runs a plan to completion on the current thread. `with_lines` keeps a human-readable event log.
pub fn run(plan: &SimulationPlan, with_lines: bool) -> SimulationReport {
    traced(plan, with_lines).0
}

/// Like `run`, but also returns the trace that all components of the run shared.
fn traced(plan: &SimulationPlan, with_lines: bool) -> (SimulationReport, Trace) {
    let runtime = seeded_runtime(plan.seed);
    let watched = panics::PanicCollector::begin();
    let (mut evidence, trace, net) = runtime.block_on(async {
        let run = SimulationRun::new(plan, with_lines);
        let evidence = timeout(MAX_RUN_TIME, run.to_the_end()).await;
        let evidence =
            evidence.unwrap_or_else(|_| panic!("it did not end within {MAX_RUN_TIME:?}"));
        run.cluster.dismantle();
        run.trace.end();
        (evidence, run.trace.clone(), run.cluster.net().stats())
    });
    drop(runtime);

    if let Some(late) = &plan.late_approvals {
        evidence.late_approvals = run_late_approvals(plan.seed, late);
    }
    evidence.panics = watched.seen();
    (SimulationReport::new(&evidence, &trace, net), trace)
}

/// Runs only the delayed approvals of a plan.
pub fn run_late_approvals(seed: u64, plan: &LateApprovalPlan) -> LateApprovalHistory {
    seeded_runtime(seed).block_on(late_approvals::run(seed, plan))
}

/// Returns a single-threaded runtime with simulated time, whose scheduling depends only on `seed`.
pub(crate) fn seeded_runtime(seed: u64) -> Runtime {
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build()
        .expect("a runtime without drivers of the system")
}

struct SimulationRun {
    plan: SimulationPlan,
    trace: Trace,
    cluster: SimCluster,
    recorder: HistoryRecorder,
    dice: SeededRng,
}

impl SimulationRun {
    fn new(plan: &SimulationPlan, with_lines: bool) -> SimulationRun {
        let trace = Trace::new(with_lines);
        SimulationRun {
            plan: plan.clone(),
            cluster: SimCluster::new(plan, trace.clone()),
            recorder: HistoryRecorder::new(trace.clone()),
            trace,
            // Invert the seed to get a different RNG stream from the cluster's.
            dice: SeededRng::new(!plan.seed),
        }
    }

    async fn to_the_end(&self) -> RunEvidence {
        let mut dice = self.dice.clone();
        self.cluster.form().await;
        let secrets = custodians::initialize(&self.cluster, 1).await;
        let mut custodians =
            Custodians::new(&self.cluster, &self.recorder, secrets.shares, next(&mut dice));
        custodians.unseal_all().await;
        let workload =
            Workload::prepare(&self.cluster, &self.recorder, &secrets.admin, next(&mut dice)).await;
        let mut operator = workload.client(OPERATOR_CLIENT, next(&mut dice));
        operator.add_learners().await;
        operator.prefer_site().await;
        custodians.unseal_all().await;

        let site_probes = SiteProbes::new(workload.operator(), custodians.clone());
        let going = RunningFlag::new();
        let feature_clients = FeatureClients::start(&workload, &going).await;
        let mut maintainers =
            MaintenanceTasks::start(&self.cluster, &workload, &custodians, &secrets.admin, &going)
                .await;
        let drawn_calls = DrawnCalls::prepare(&workload, &custodians).await;
        // The requests of the setup do not count.
        self.cluster.take_call_counts();
        let ready = self.trace.stamp();
        self.trace.tell(|| "the cluster is ready; faults begin".to_owned());

        let mut background = JoinSet::new();
        let duty = RunningFlag::new();
        let custodians = tokio::spawn(custodians.run(duty.clone()));
        background.spawn(inspect_nodes_periodically(self.cluster.clone()));
        let mut clients = self.clients(&workload, &going, &mut dice);
        drawn_calls.spawn_clients(&mut clients, &going);
        let operator = workload.client(OPERATOR_CLIENT, next(&mut dice));
        background.spawn(operator.add_waiting_nodes(duty.clone()));
        let nemesis = Nemesis::new(&self.cluster, dice.roll());
        background.spawn(nemesis.clone().restart_failed_nodes());
        nemesis.run(workload.client(NEMESIS_CLIENT, next(&mut dice))).await;
        let healed = self.trace.stamp();
        let calls_under_faults = self.cluster.take_call_counts();
        going.end();
        let mut probes = vec![self.probe_availability().await];
        probes.extend(self.probe_liveness(&workload, &mut clients, &mut dice).await);
        if probes.iter().any(|probe| probe.failure.is_some()) {
            self.describe_nodes().await;
        }
        probes.push(maintainers.finish().await);
        let (features, progress) = feature_clients.finish().await;
        probes.push(progress);
        self.rest(workload.client(LIVENESS_CLIENT, next(&mut dice))).await;
        duty.end();
        // Ignore a join error: a panic of the task is recorded separately.
        let _ = custodians.await;
        background.shutdown().await;
        let ends = self.ends().await;
        let mut evidence = self.evidence(ready, healed, calls_under_faults, probes, ends);
        evidence.features = features;
        maintainers.check(&mut evidence, &site_probes).await;

        let failure = site_probes.run(&mut evidence.sites).await.err();
        evidence
            .probes
            .push(LivenessProbeResult { what: "the sites can be probed".to_owned(), failure });
        evidence.unsealed_witnesses = self.cluster.unsealed_witnesses();
        evidence.bucket = self.cluster.bucket().history.clone();
        (evidence.lives, evidence.ended) = (self.cluster.lives(), self.trace.stamp());
        evidence
    }

    fn clients(
        &self,
        workload: &Workload,
        going: &RunningFlag,
        dice: &mut SeededRng,
    ) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        for number in 1..=self.plan.clients {
            clients.spawn(workload.client(number, next(dice)).use_keys(going.clone()));
        }
        for number in 0..2 {
            let client = workload.client(TOKEN_USER_CLIENT + number, next(dice));
            clients.spawn(client.use_guest_tokens(going.clone()));
        }
        for number in 0..SHORT_CLIENTS {
            let client = workload.client(SHORT_KEY_CLIENT + number, next(dice));
            clients.spawn(client.use_short_keys(going.clone()));
        }
        let people = workload.client(APPROVAL_CLIENT, next(dice));
        clients.spawn(people.delete_together(going.clone()));
        let revoker = workload.client(TOKEN_REVOKER_CLIENT, next(dice));
        clients.spawn(revoker.revoke_tokens(going.clone()));
        clients
    }

    /// Probes that some node passes a read barrier within four maximum election timeouts after the last fault is healed.
    async fn probe_availability(&self) -> LivenessProbeResult {
        let within: Duration = 4 * 2 * ELECTION;
        let served = async {
            loop {
                for life in self.cluster.up() {
                    if life.raft.read_barrier(HEARTBEAT).await.is_ok() {
                        return;
                    }
                }
                sleep(HEARTBEAT / 10).await;
            }
        };
        LivenessProbeResult {
            what: format!("within {within:?} somebody is served"),
            failure: timeout(within, served).await.err().map(|_| "nobody was".to_owned()),
        }
    }

    /// Runs the liveness probes: every pending call must finish, and every running key holder must serve requests.
    async fn probe_liveness(
        &self,
        workload: &Workload,
        clients: &mut JoinSet<()>,
        dice: &mut SeededRng,
    ) -> Vec<LivenessProbeResult> {
        let within = Duration::from_millis(self.plan.liveness_ms);
        let mut probes = Vec::new();
        let ended =
            timeout(PROGRESS_TIMEOUT, async { while clients.join_next().await.is_some() {} }).await;
        probes.push(LivenessProbeResult {
            what: "every call comes to an end".to_owned(),
            failure: ended.err().map(|_| "some are still waiting".to_owned()),
        });
        for node in self.cluster.key_holders() {
            if self.plan.stay_down.contains(&node) {
                continue;
            }
            let mut client = workload.client(LIVENESS_CLIENT + node, next(dice));
            let failure = client.probe_liveness(node, within).await;
            probes.push(LivenessProbeResult {
                what: format!("node {node} changes and uses a key"),
                failure,
            });
        }
        probes
    }

    /// Writes each running node's status to the event log, to help explain a failed probe.
    async fn describe_nodes(&self) {
        for life in self.cluster.up() {
            let report = life.raft.report(None, Duration::ZERO).await;
            self.trace.tell(|| format!("status of node {}: {report:?}", life.node));
        }
    }

    /// Lets pending deletions progress, advances cluster time with one last change, and waits until all timers that
    /// were due by then have fired.
    async fn rest(&self, mut client: WorkloadClient) {
        sleep(REST).await;
        client.mutate(Action::Update(0)).await;
        let done = async {
            while self
                .cluster
                .up()
                .iter()
                .any(|life| deletion_windows::is_behind(&*life.raft.state()))
            {
                sleep(Duration::from_millis(50)).await;
            }
        };
        // The invariants report any timer that is still overdue after the timeout.
        let _ = timeout(Duration::from_millis(self.plan.liveness_ms), done).await;
    }

    /// Collects each running member's final state once all have the same applied index, or after a timeout.
    async fn ends(&self) -> Vec<MemberFinalState> {
        let _ = timeout(PROGRESS_TIMEOUT, self.wait_for_equal_applied_index()).await;
        let mut ends = Vec::new();
        for life in self.cluster.up() {
            let state = life.raft.state();
            let applied = state.applied_index();
            let report = life.raft.report(Some(applied), Duration::ZERO).await;
            let records = copy(&*state);
            let (node, digest) = (life.node, report.state_digest);
            let changes = all_in(&life.changes);
            ends.push(MemberFinalState { node, applied, digest, records, changes });
        }
        ends
    }

    async fn wait_for_equal_applied_index(&self) {
        loop {
            let up = self.cluster.up();
            let applied: BTreeSet<u64> =
                up.iter().map(|life| life.raft.state().applied_index()).collect();
            if applied.len() <= 1 {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    fn evidence(
        &self,
        ready: Micros,
        healed: Micros,
        calls_under_faults: CallCounts,
        probes: Vec<LivenessProbeResult>,
        ends: Vec<MemberFinalState>,
    ) -> RunEvidence {
        let recorded = self.recorder.take();
        RunEvidence {
            plan: self.plan.clone(),
            ready,
            healed,
            ended: self.trace.now(),
            history: recorded.history,
            acknowledged_calls: recorded.acknowledged_calls,
            calls_under_faults,
            keys: recorded.keys,
            short: recorded.short,
            guarded: recorded.guarded,
            lives: self.cluster.lives(),
            ends,
            digests: self.cluster.digests(),
            leaders: self.cluster.net().leaders(),
            probes,
            absurd: recorded.absurd,
            unrecorded: self.cluster.unrecorded(),
            uses_of_keys: self.cluster.uses_of_keys(),
            reached_ms: self.cluster.reached_ms(),
            panics: Vec::new(),
            encryptions: recorded.encryptions,
            after_renewals: None,
            restored: None,
            erasure: Default::default(),
            features: Default::default(),
            unsealed_witnesses: BTreeSet::new(),
            bucket: Default::default(),
            restored_from_bucket: None,
            late_approvals: Default::default(),
            sites: Default::default(),
        }
    }
}

async fn inspect_nodes_periodically(cluster: SimCluster) {
    loop {
        sleep(DIGEST_INTERVAL).await;
        cluster.compare_digests().await;
        cluster.note_unsealed_witnesses();
    }
}

/// Derives an independent RNG from `dice`.
fn next(dice: &mut SeededRng) -> SeededRng {
    SeededRng::new(dice.roll())
}

/// Reads all control-plane audit records from a member's files, in order.
fn all_in(files: &ControlAuditFiles) -> Vec<AuditRecord> {
    let (mut records, mut next) = (Vec::new(), 0);
    while let Some(page) = files.read(next).ok().filter(|page| !page.is_empty()) {
        next += page.len() as u64;
        records.extend(page);
    }
    records
}

fn copy(state: &dyn RecordsRead) -> MemoryRecords {
    let mut copy = MemoryRecords::default();
    for table in Table::ALL {
        for (key, value) in state.range(table, Bound::Unbounded, Bound::Unbounded, usize::MAX) {
            copy.put(table, &key, value);
        }
    }
    copy
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One process executes thousands of runs. Each node holds a disk and each disk the trace, so it reveals leaks.
    #[test]
    fn a_run_leaves_nothing_in_memory() {
        let mut plan = SimulationPlan::from_seed(5);
        plan.late_approvals = None;
        plan.safety_ms = 5_000;
        plan.faults.retain(|timed| timed.at_ms < plan.safety_ms);
        let (report, trace) = traced(&plan, false);
        assert!(report.lives > plan.voters as usize, "nobody was started again: {report}");
        assert_eq!(trace.holders(), 1);
    }
}
