//! Executes one simulation run: setup, fault injection, healing, liveness probes and invariant checks.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use conclave_core::audit::AuditRecord;
use conclave_core::records::{MemoryRecords, Records, RecordsRead, Table};
use conclave_core::replica::Replica;
use tokio::runtime::{Builder, RngSeed};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::ceremony::{self, Custodians};
use super::cluster::{ELECTION, HEARTBEAT, PATIENCE, SimCluster};
use super::evidence::{Evidence, MemberEnd, Probe};
use super::history::Action;
use super::maintenance::Maintainers;
use super::nemesis::Nemesis;
use super::net::Alive;
use super::panics;
use super::plan::Plan;
use super::recorder::Recorder;
use super::report::Report;
use super::short;
use super::workload::{Client, Workload};
use conclave_storage::ChangeFiles;
use conclave_testkit::Dice;
use conclave_testkit::trace::{Micros, Trace};

/// Interval at which the members' state digests are collected for comparison.
const COMPARE: Duration = Duration::from_millis(250);

/// Client numbers of the special-purpose clients, outside the range of the plan's ordinary clients.
const SHOWS_TOKENS: u32 = 500;
const REVOKES_TOKENS: u32 = 510;
const OF_THE_NEMESIS: u32 = 520;
const PROVES_LIFE: u32 = 530;
const HAS_SHORT_KEYS: u32 = 600;
const DELETES_TOGETHER: u32 = 540;
const LETS_NODES_IN: u32 = 550;

/// Number of clients that work with short-lived keys.
const SHORT_CLIENTS: u32 = 3;

/// Limit on a run's simulated time, several times what the longest run needs. Without it, waiting for a broken cluster
/// would exhaust memory.
const LONGEST: Duration = Duration::from_mins(8);

/// Idle time after the liveness probes, in which the cluster must fire its due timers without client requests.
const REST: Duration = Duration::from_secs(5);

/// Runs a plan to completion on the current thread. `with_lines` keeps a human-readable event log.
pub fn run(plan: &Plan, with_lines: bool) -> Report {
    traced(plan, with_lines).0
}

/// Like `run`, but also returns the trace that all components of the run shared.
fn traced(plan: &Plan, with_lines: bool) -> (Report, Trace) {
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&plan.seed.to_le_bytes()))
        .build()
        .expect("a runtime without drivers of the system");
    let watched = panics::Watch::begin();
    let (mut evidence, trace, net) = runtime.block_on(async {
        let run = Run::new(plan, with_lines);
        let evidence = timeout(LONGEST, run.to_the_end()).await;
        let evidence = evidence.unwrap_or_else(|_| panic!("it did not end within {LONGEST:?}"));
        run.cluster.dismantle();
        run.trace.end();
        (evidence, run.trace.clone(), run.cluster.net().stats())
    });
    drop(runtime);
    evidence.panics = watched.seen();
    (Report::new(&evidence, &trace, net), trace)
}

struct Run {
    plan: Plan,
    trace: Trace,
    cluster: SimCluster,
    recorder: Recorder,
    dice: Dice,
}

impl Run {
    fn new(plan: &Plan, with_lines: bool) -> Run {
        let trace = Trace::new(with_lines);
        Run {
            plan: plan.clone(),
            cluster: SimCluster::new(plan, trace.clone()),
            recorder: Recorder::new(trace.clone()),
            trace,
            // Invert the seed to get a different RNG stream from the cluster's.
            dice: Dice::new(!plan.seed),
        }
    }

    async fn to_the_end(&self) -> Evidence {
        let mut dice = self.dice.clone();
        self.cluster.form().await;
        let secrets = ceremony::initialize(&self.cluster, 1).await;
        let mut custodians =
            Custodians::new(&self.cluster, &self.recorder, secrets.shares, next(&mut dice));
        custodians.unseal_all().await;
        let workload =
            Workload::prepare(&self.cluster, &self.recorder, &secrets.admin, next(&mut dice)).await;
        workload.client(LETS_NODES_IN, next(&mut dice)).let_learners_in().await;
        custodians.unseal_all().await;
        let going = Alive::new();
        let mut maintainers =
            Maintainers::start(&self.cluster, &workload, &custodians, &secrets.admin, &going).await;
        let ready = self.trace.stamp();
        self.trace.tell(|| "the cluster is ready; faults begin".to_owned());

        let mut background = JoinSet::new();
        let duty = Alive::new();
        let custodians = tokio::spawn(custodians.run(duty.clone()));
        background.spawn(compare_for_ever(self.cluster.clone()));
        let mut clients = self.clients(&workload, &going, &mut dice);
        let operator = workload.client(LETS_NODES_IN, next(&mut dice));
        background.spawn(operator.let_nodes_in(duty.clone()));
        let nemesis = Nemesis::new(&self.cluster, dice.roll());
        background.spawn(nemesis.clone().restart_the_fallen());
        nemesis.run(workload.client(OF_THE_NEMESIS, next(&mut dice))).await;
        let healed = self.trace.stamp();
        going.end();
        let mut probes = vec![self.somebody_serves().await];
        probes.extend(self.prove_life(&workload, &mut clients, &mut dice).await);
        probes.push(maintainers.finish().await);
        self.rest(workload.client(PROVES_LIFE, next(&mut dice))).await;
        duty.end();
        // Ignore a join error: a panic of the task is recorded separately.
        let _ = custodians.await;
        background.shutdown().await;
        let ends = self.ends().await;
        let mut evidence = self.evidence(ready, healed, probes, ends);
        maintainers.check(&mut evidence).await;
        (evidence.lives, evidence.ended) = (self.cluster.lives(), self.trace.stamp());
        evidence
    }

    fn clients(&self, workload: &Workload, going: &Alive, dice: &mut Dice) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        for number in 1..=self.plan.clients {
            clients.spawn(workload.client(number, next(dice)).use_keys(going.clone()));
        }
        for number in 0..2 {
            let client = workload.client(SHOWS_TOKENS + number, next(dice));
            clients.spawn(client.show_tokens(going.clone()));
        }
        for number in 0..SHORT_CLIENTS {
            let client = workload.client(HAS_SHORT_KEYS + number, next(dice));
            clients.spawn(client.use_short_keys(going.clone()));
        }
        let people = workload.client(DELETES_TOGETHER, next(dice));
        clients.spawn(people.delete_together(going.clone()));
        let revoker = workload.client(REVOKES_TOKENS, next(dice));
        clients.spawn(revoker.revoke_tokens(going.clone()));
        clients
    }

    /// Probes that some node passes a read barrier within four maximum election timeouts after the last fault is healed.
    async fn somebody_serves(&self) -> Probe {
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
        Probe {
            what: format!("within {within:?} somebody is served"),
            failure: timeout(within, served).await.err().map(|_| "nobody was".to_owned()),
        }
    }

    /// Runs the liveness probes: every pending call must finish, and every running node must serve requests.
    async fn prove_life(
        &self,
        workload: &Workload,
        clients: &mut JoinSet<()>,
        dice: &mut Dice,
    ) -> Vec<Probe> {
        let within = Duration::from_millis(self.plan.liveness_ms);
        let mut probes = Vec::new();
        let ended = timeout(PATIENCE, async { while clients.join_next().await.is_some() {} }).await;
        probes.push(Probe {
            what: "every call comes to an end".to_owned(),
            failure: ended.err().map(|_| "some are still waiting".to_owned()),
        });
        for node in self.cluster.nodes() {
            if self.plan.stay_down.contains(&node) {
                continue;
            }
            let mut client = workload.client(PROVES_LIFE + node, next(dice));
            let failure = client.prove_life(node, within).await;
            probes.push(Probe { what: format!("node {node} changes and uses a key"), failure });
        }
        probes
    }

    /// Lets pending deletions progress, advances cluster time with one last change, and waits until all timers that
    /// were due by then have fired.
    async fn rest(&self, mut client: Client) {
        sleep(REST).await;
        client.mutate(Action::Update(0)).await;
        let done = async {
            while self.cluster.up().iter().any(|life| short::is_behind(&*life.raft.state())) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        // The invariants report any timer that is still overdue after the timeout.
        let _ = timeout(Duration::from_millis(self.plan.liveness_ms), done).await;
    }

    /// Collects each running member's final state once all have the same applied index, or after a timeout.
    async fn ends(&self) -> Vec<MemberEnd> {
        let _ = timeout(PATIENCE, self.until_all_are_even()).await;
        let mut ends = Vec::new();
        for life in self.cluster.up() {
            let state = life.raft.state();
            let applied = state.applied_index();
            let report = life.raft.report(Some(applied), Duration::ZERO).await;
            let records = copy(&*state);
            let (node, digest) = (life.node, report.state_digest);
            let changes = all_in(&life.changes);
            ends.push(MemberEnd { node, applied, digest, records, changes });
        }
        ends
    }

    async fn until_all_are_even(&self) {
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
        probes: Vec<Probe>,
        ends: Vec<MemberEnd>,
    ) -> Evidence {
        let recorded = self.recorder.take();
        Evidence {
            plan: self.plan.clone(),
            ready,
            healed,
            ended: self.trace.now(),
            history: recorded.history,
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
        }
    }
}

async fn compare_for_ever(cluster: SimCluster) {
    loop {
        sleep(COMPARE).await;
        cluster.compare_digests().await;
    }
}

/// Derives an independent RNG from `dice`.
fn next(dice: &mut Dice) -> Dice {
    Dice::new(dice.roll())
}

/// Reads all control-plane audit records from a member's files, in order.
fn all_in(files: &ChangeFiles) -> Vec<AuditRecord> {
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
        let mut plan = Plan::from_seed(5);
        plan.safety_ms = 5_000;
        plan.faults.retain(|timed| timed.at_ms < plan.safety_ms);
        let (report, trace) = traced(&plan, false);
        assert!(report.lives > plan.voters as usize, "nobody was started again: {report}");
        assert_eq!(trace.holders(), 1);
    }
}
