//! Injects the faults of a plan and heals them again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::join;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::cluster::{ELECTION, PROGRESS_TIMEOUT, SimCluster};
use super::net::{LinkDegradation, RunningFlag};
use super::plan::Fault;
use super::workload::WorkloadClient;
use crate::cluster::byzantine::{forge_future_time, lie};
use crate::cluster::host::NodeIncarnation;
use conclave_core::ports::replica::{NodeReport, Replica};
use conclave_testkit::trace::TraceEventKind;
use conclave_testkit::{SeededRng, SimDisk};

/// Time allowed for noticing a failed disk or a clock jump. A node that writes nothing never notices its disk.
const FAULT_DETECTION_TIME: Duration = Duration::from_secs(3);

/// How long an operator takes to notice that a Byzantine leader has stalled the cluster.
const BYZANTINE_DETECTION_TIME: Duration = Duration::from_millis(500);

/// Interval at which the nemesis polls the nodes, for example for fatal errors.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The fault injector of a run.
#[derive(Clone)]
pub struct Nemesis {
    cluster: SimCluster,
    /// Ends with the fault phase, which cuts short every fault that is still active.
    striking: RunningFlag,
    /// Serializes the faults after which the cluster needs all of its other voters.
    last_resort: Arc<Mutex<()>>,
    seed: u64,
}

impl Nemesis {
    /// Creates a nemesis for the faults in the cluster's plan.
    pub fn new(cluster: &SimCluster, seed: u64) -> Nemesis {
        Nemesis {
            cluster: cluster.clone(),
            striking: RunningFlag::new(),
            last_resort: Arc::default(),
            seed,
        }
    }

    /// Injects the planned faults, then heals them all. On return, every node is running except those that the plan
    /// keeps down.
    pub async fn run(self, client: WorkloadClient) {
        let start = Instant::now();
        let plan = self.cluster.plan().clone();
        if let Some(offsite) = &plan.offsite {
            self.cluster.bucket().set_faults(&offsite.faults);
        }

        let mut faults = JoinSet::new();
        for (number, timed) in (1u64..).zip(plan.faults) {
            sleep_until(start + Duration::from_millis(timed.at_ms)).await;
            self.note(&timed.fault);
            let dice = SeededRng::new(self.seed.wrapping_add(number.wrapping_mul(0x9E37_79B9)));
            faults.spawn(self.clone().strike(timed.fault, dice, client.clone()));
        }
        sleep_until(start + Duration::from_millis(plan.safety_ms)).await;
        self.striking.end();
        self.cluster.bucket().set_faults(&[]);
        while faults.join_next().await.is_some() {}
        self.heal().await;
    }

    /// Restarts nodes that stopped on a fatal error, after a delay. Runs until the fault phase ends.
    pub async fn restart_failed_nodes(self) {
        while self.striking.is() {
            sleep(POLL_INTERVAL).await;
            for node in self.cluster.fallen() {
                self.pause(500).await;
                if self.cluster.fallen().contains(&node) {
                    self.cluster.crash(node, self.seed ^ u64::from(node));
                    self.cluster.start(node).await;
                }
            }
        }
    }

    async fn strike(self, fault: Fault, mut dice: SeededRng, client: WorkloadClient) {
        // Request IDs come from the RNG, so each fault needs its own to avoid duplicate IDs.
        let mut client = client.with(SeededRng::new(dice.roll()));
        let (cluster, net) = (&self.cluster, self.cluster.net());
        match fault {
            Fault::Split { side, for_ms } => {
                let fault = net.split(&side.iter().copied().collect());
                self.pause(for_ms).await;
                net.heal(fault);
                for node in side {
                    client.visit(node).await;
                }
            }
            Fault::OneWay { from, to, for_ms } => {
                let fault = net.one_way(from, to);
                self.pause(for_ms).await;
                net.heal(fault);
                client.visit(to).await;
            }
            Fault::Cut { a, b, for_ms } => {
                let fault = net.cut(a, b);
                self.pause(for_ms).await;
                net.heal(fault);
            }
            Fault::Storm { loss_percent, duplicate_percent, delay_ms, for_ms } => {
                let fault =
                    net.storm(LinkDegradation { loss_percent, duplicate_percent, delay_ms });
                self.pause(for_ms).await;
                net.heal(fault);
            }
            Fault::SlowLinks { node, delay_ms, for_ms } => {
                let fault = net.slow_links(node, delay_ms);
                self.pause(for_ms).await;
                net.heal(fault);
            }
            Fault::Crash { nodes, down_ms } => {
                let struck = self.crash(&nodes, &mut dice);
                self.pause(down_ms).await;
                self.start(&struck).await;
            }
            Fault::Restart { node, down_ms } => {
                if cluster.life(node).is_some() {
                    cluster.stop(node).await;
                    self.pause(down_ms).await;
                    cluster.start(node).await;
                }
            }
            Fault::FailSyncs { node, down_ms } => {
                let spoil = |disk: &SimDisk| disk.fail_syncs_from(disk.syncs());
                self.spoil(node, spoil, down_ms, &mut dice).await;
            }
            Fault::DiskFull { node, down_ms } => {
                self.spoil(node, |disk| disk.set_full(true), down_ms, &mut dice).await;
            }
            Fault::SlowDisk { node, delay_ms, for_ms } => {
                cluster.slow_disk(node, Duration::from_millis(delay_ms));
                self.pause(for_ms).await;
                cluster.slow_disk(node, Duration::ZERO);
            }
            Fault::WallJump { node, by_ms } => cluster.adjust_clock(node, |c| c.jump_ms(by_ms)),
            Fault::Drift { node, ppm } => cluster.adjust_clock(node, |c| c.set_drift_ppm(ppm)),
            Fault::ClocksAhead { by_ms } => {
                for node in cluster.nodes() {
                    cluster.adjust_clock(node, |c| c.jump_ms(by_ms.cast_signed()));
                }
                self.pause(FAULT_DETECTION_TIME.as_millis() as u64).await;
                client.accept_clock_jump(by_ms).await;
            }
            Fault::Seal => client.seal().await,
            Fault::LoseState { node, down_ms } => {
                let _turn = self.last_resort.lock().await;
                cluster.crash(node, dice.roll());
                cluster.lose_state(node);
                self.pause(down_ms).await;
                cluster.start(node).await;
            }
            Fault::LoseDisk { node, down_ms } => self.destroy(&[node], down_ms, &mut dice).await,
            Fault::LoseSite { nodes, down_ms } => self.destroy(&nodes, down_ms, &mut dice).await,
            Fault::TransferLeader => client.transfer_leader(0).await,
            Fault::Lie { node, for_ms } => {
                cluster.lies(node, true);
                let lies = async { join!(client.transfer_leader(node), lie(cluster, node, dice)) };
                tokio::select! {
                    () = self.pause(for_ms) => {}
                    _ = lies => {}
                }
                cluster.lies(node, false);
                client.transfer_leader(node).await;
                let _turn = self.last_resort.lock().await;
                if forge_future_time(cluster, node).await {
                    self.isolate_leader(node).await;
                }
            }
        }
    }

    /// Cuts the power to `nodes`, and starts them with empty disks after `down_ms`.
    async fn destroy(&self, nodes: &[u32], down_ms: u64, dice: &mut SeededRng) {
        let _turn = self.last_resort.lock().await;
        for node in nodes {
            self.cluster.crash(*node, dice.roll());
            self.cluster.lose_disk(*node, dice);
        }
        self.pause(down_ms).await;
        self.start(nodes).await;
    }

    /// Cuts the power to those of `nodes` that are running, and returns them.
    fn crash(&self, nodes: &[u32], dice: &mut SeededRng) -> Vec<u32> {
        let up = |node: &u32| self.cluster.life(*node).is_some();
        let struck: Vec<u32> = nodes.iter().copied().filter(up).collect();
        for node in &struck {
            self.cluster.crash(*node, dice.roll());
        }
        struck
    }

    async fn start(&self, nodes: &[u32]) {
        for node in nodes {
            self.cluster.start(*node).await;
        }
    }

    /// Injects a disk fault and waits for the node to stop on it, then cuts the power and restarts the node after
    /// `down_ms`.
    async fn spoil(
        &self,
        node: u32,
        fault: impl FnOnce(&SimDisk),
        down_ms: u64,
        dice: &mut SeededRng,
    ) {
        let Some(life) = self.cluster.life(node) else { return };
        self.cluster.inject_disk_fault(node, fault);
        // The power is cut whether or not the node noticed the fault.
        let _ = timeout(FAULT_DETECTION_TIME, life.alive.ended()).await;
        self.cluster.crash(node, dice.roll());
        self.pause(down_ms).await;
        self.cluster.start(node).await;
    }

    /// Partitions a Byzantine leader until another node takes over. Peers reject its future-dated entries but keep
    /// following it, so they would not start an election themselves.
    async fn isolate_leader(&self, node: u32) {
        sleep(BYZANTINE_DETECTION_TIME).await;
        let (cluster, net) = (&self.cluster, self.cluster.net());
        let fault = net.split(&BTreeSet::from([node]));
        let another_leads = async {
            loop {
                for life in cluster.up().iter().filter(|life| life.node != node) {
                    if life.raft.read_barrier(2 * ELECTION).await.is_ok() {
                        return;
                    }
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        // If no other leader emerges, the invariants report that.
        let _ = timeout(PROGRESS_TIMEOUT, another_leads).await;
        net.heal(fault);
    }

    /// Unblocks nodes that wait after a false rollback report, by refusing the Byzantine peers as the alarm advises.
    /// The report cannot be retracted if its sender has since lost its disk.
    async fn refuse_byzantine_peers(&self) {
        let cluster = &self.cluster;
        let report = async |life: &NodeIncarnation| life.raft.report(None, Duration::ZERO).await;
        // A node that has just started raises the alarm only after it has contacted its peers.
        let is_undecided = |report: NodeReport| report.audit.is_none() && !report.has_old_data();
        let unblock = async |life: Arc<NodeIncarnation>| {
            let deadline = Instant::now() + FAULT_DETECTION_TIME;
            while is_undecided(report(&life).await) && Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
            }
            if report(&life).await.has_old_data() {
                cluster.refuse(life.node, cluster.byzantine_nodes());
                while report(&life).await.has_old_data() && life.alive.is() {
                    sleep(POLL_INTERVAL).await;
                }
                cluster.refuse(life.node, BTreeSet::new());
            }
        };
        join_all(cluster.up().into_iter().map(unblock)).await;
    }

    /// Sleeps for `for_ms`, or until the fault phase ends.
    async fn pause(&self, for_ms: u64) {
        let _ = timeout(Duration::from_millis(for_ms), self.striking.ended()).await;
    }

    /// Heals all faults and starts every node that the plan does not keep down. If some stay down, the others are
    /// power-cycled too, so that they must form a quorum without them.
    async fn heal(&self) {
        let cluster = &self.cluster;
        cluster.trace().note(TraceEventKind::Fault, (0, 1), b"heal");
        cluster.trace().tell(|| "faults are over".to_owned());
        cluster.net().heal_all();
        let stay_down: BTreeSet<u32> = cluster.plan().stay_down.iter().copied().collect();
        let mut dice = SeededRng::new(self.seed);
        for node in cluster.nodes() {
            let must_go = !stay_down.is_empty() || cluster.life(node).is_none();
            if must_go {
                cluster.crash(node, dice.roll());
            }
        }
        for node in cluster.nodes() {
            cluster.slow_disk(node, Duration::ZERO);
            if !stay_down.contains(&node) && cluster.life(node).is_none() {
                cluster.start(node).await;
            }
        }
        self.refuse_byzantine_peers().await;
    }

    fn note(&self, fault: &Fault) {
        let text = format!("{fault:?}");
        self.cluster.trace().note(TraceEventKind::Fault, (0, 0), text.as_bytes());
        self.cluster.trace().tell(|| text);
    }
}
