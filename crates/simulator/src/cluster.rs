//! The cluster of a run: its nodes, and how they start, crash, stop and are called.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use conclave_api::{ApiConfig, Services, Shared};
use conclave_core::entry::reached_by_majority;
use conclave_core::model::SealRecord;
use conclave_core::replica::{Observer, Replica};
use conclave_core::seams::Clock as _;
use conclave_core::state::State;
use conclave_raft::wire::JoinSecret;
use conclave_raft::{ClockRate, PeerSide, RaftConfig, RaftNode, Seams};
use conclave_storage::{
    AllAuditFiles, Disk, FatalHook, Journal, JournalConfig, Lost, OpenError, STATE_FILE,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;
use tonic::service::Routes;
use tonic_types::StatusExt;
use uuid::Uuid;

use super::above::Above;
use super::entropy::SeededEntropy;
use super::evidence::{LifeEnd, LifeRecord};
use super::ledger::{LEDGER_FILE, SimLedger};
use super::liar::{Front, hand_over_foreign_keys};
use super::net::{Alive, SimNet};
use super::plan::Plan;
use super::seat::{Life, Seat, initial_member, peer_address};
use super::uses::SimJournal;
use conclave_testkit::trace::{Kind, Trace};
use conclave_testkit::{Dice, SMALL_LOG, SimDisk, TaskSpawner};

/// Name of the simulated cluster, as certificates carry it.
pub const CLUSTER: &str = "simulated";

/// Shorter than in production, so that a run sees many elections.
pub const HEARTBEAT: Duration = Duration::from_millis(100);
/// Lower end of the election timeout; the upper end is twice as long.
pub const ELECTION: Duration = Duration::from_millis(500);

/// How long a commit of the log takes on a healthy disk.
const COMMIT: Duration = Duration::from_millis(1);

/// How long wall clocks must agree after all machines were off.
const SETTLE: Duration = Duration::from_secs(5);

/// More than a node has lives in a run.
const READMISSIONS: u32 = 1_000;

/// So little that segments fill and go during a run.
const KEEP_BYTES: u64 = 64 * 1024;

/// How long members may take to do what nothing hinders.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster; clones share it.
#[derive(Clone)]
pub struct SimCluster(Arc<Inner>);

struct Inner {
    plan: Plan,
    trace: Trace,
    net: SimNet,
    seats: Mutex<BTreeMap<u32, Seat>>,
    lives: Mutex<Vec<LifeRecord>>,
    /// Of all lives so far.
    aboves: Mutex<Vec<Above>>,
    digests: Mutex<BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>>>,
    unrecorded: Mutex<Vec<String>>,
    uses_of_keys: Arc<AtomicU64>,
    /// The latest time that the wall clocks of a majority of the voters have ever shown.
    reached_ms: AtomicU64,
}

/// What a caller gets.
#[derive(Debug)]
pub enum Reply<T> {
    /// An answer.
    Answer(T),
    /// A refusal, with its stable reason: there was no effect.
    Refused(String),
    /// Nobody was reached: there was no effect.
    NotReached,
    /// No answer, or one that says so: there may have been an effect, or may be later.
    Unknown,
}

impl<T> Reply<T> {
    /// The same with another answer.
    pub(crate) fn map<U>(self, change: impl FnOnce(T) -> U) -> Reply<U> {
        match self {
            Reply::Answer(answer) => Reply::Answer(change(answer)),
            Reply::Refused(reason) => Reply::Refused(reason),
            Reply::NotReached => Reply::NotReached,
            Reply::Unknown => Reply::Unknown,
        }
    }
}

/// A node at work on a call. What it answers has no type here: a task of another type is compiled anew, and large.
pub(crate) type Answering =
    Pin<Box<dyn Future<Output = Result<tonic::Response<Box<dyn Any + Send>>, Status>> + Send>>;

impl SimCluster {
    /// A cluster of empty data directories, none of them started.
    pub fn new(plan: &Plan, trace: Trace) -> SimCluster {
        let mut dice = Dice::new(plan.seed);
        let net = SimNet::new(trace.clone(), dice.roll());
        let mut seats = BTreeMap::new();
        for node in 1..=plan.voters + plan.learners {
            let seat = Seat::new(node, &mut dice);
            seat.disk.watch(trace.clone(), node);
            seat.disk.set_commit_delay(COMMIT);
            seats.insert(node, seat);
        }
        SimCluster(Arc::new(Inner {
            plan: plan.clone(),
            trace,
            net,
            seats: Mutex::new(seats),
            lives: Mutex::default(),
            aboves: Mutex::default(),
            digests: Mutex::default(),
            unrecorded: Mutex::default(),
            uses_of_keys: Arc::default(),
            reached_ms: AtomicU64::new(0),
        }))
    }

    /// The run.
    pub fn plan(&self) -> &Plan {
        &self.0.plan
    }

    /// Its trace.
    pub fn trace(&self) -> &Trace {
        &self.0.trace
    }

    /// Its network.
    pub fn net(&self) -> &SimNet {
        &self.0.net
    }

    /// All nodes, up or down.
    pub fn nodes(&self) -> Vec<u32> {
        self.seats().keys().copied().collect()
    }

    /// The voting nodes.
    pub fn voters(&self) -> Vec<u32> {
        (1..=self.0.plan.voters).collect()
    }

    /// The node's life, if it is up.
    pub fn life(&self, node: u32) -> Option<Arc<Life>> {
        self.seats()[&node].life.clone().filter(|life| life.alive.is())
    }

    /// All nodes that are up.
    pub fn up(&self) -> Vec<Arc<Life>> {
        self.nodes().into_iter().filter_map(|node| self.life(node)).collect()
    }

    /// The seal on the running node that has applied the most, with the index of that state.
    pub fn newest_seal(&self) -> Option<(u64, SealRecord)> {
        let states = self.up().into_iter().map(|life| life.raft.state());
        let newest = states.max_by_key(|state| state.applied_index())?;
        Some((newest.applied_index(), State(&*newest).seal()?))
    }

    /// Nodes that have ended themselves and lie there.
    pub fn fallen(&self) -> Vec<u32> {
        let seats = self.seats();
        let fallen = |seat: &&Seat| seat.life.as_ref().is_some_and(|life| !life.alive.is());
        seats.values().filter(fallen).map(|seat| seat.node).collect()
    }

    /// All lives so far.
    pub fn lives(&self) -> Vec<LifeRecord> {
        self.0.lives.lock().unwrap().clone()
    }

    /// What the members have said of their states.
    pub fn digests(&self) -> BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>> {
        self.0.digests.lock().unwrap().clone()
    }

    /// Uses of keys that nodes have granted and recorded.
    pub fn uses_of_keys(&self) -> u64 {
        self.0.uses_of_keys.load(Ordering::SeqCst)
    }

    /// Operations that were answered without a record.
    pub fn unrecorded(&self) -> Vec<String> {
        self.0.unrecorded.lock().unwrap().clone()
    }

    /// Starts the voters and waits until each has applied something.
    pub async fn form(&self) {
        for node in self.voters() {
            self.start(node).await;
        }
        for life in self.up() {
            life.raft.read_barrier(PATIENCE).await.expect("new members form a cluster");
        }
    }

    /// Starts a node that the cluster does not know, with the secret of its join token, and waits until it has applied what
    /// the leader had.
    pub async fn join(&self, node: u32, secret: JoinSecret) {
        self.seat(node, |seat| seat.join_secret = Some(secret));
        self.start(node).await;
        let life = self.life(node).expect("nothing hinders it");
        life.raft.read_barrier(PATIENCE).await.expect("a learner catches up");
    }

    /// Starts a node that is down; one that is up or starting is left alone. One that cannot start
    /// stays down; why is in its record.
    pub async fn start(&self, node: u32) {
        if self.seat(node, |seat| seat.alive.as_ref().is_some_and(Alive::is)) {
            return;
        }
        let (config, seams, alive, shared) = self.prepare(node);
        let seams = match seams {
            Ok(seams) => seams,
            Err(error) => return self.ended_itself(node, &alive, &error.to_string()),
        };
        let journal =
            SimJournal::new(keep_synced(&seams.audit, &alive), self.0.uses_of_keys.clone());
        let journal = Arc::new(journal);
        let changes = seams.audit.changes.clone();
        let opened = RaftNode::open(config, seams).await;
        let raft = match opened {
            Ok(raft) if alive.is() => raft,
            Ok(raft) => return retire(raft),
            Err(error) => return self.ended_itself(node, &alive, &error.to_string()),
        };
        let services = Services::new(shared, Arc::new(raft.clone()));
        let routes = services.routes(journal.clone());
        let (lives, replica) = (alive.clone(), raft.clone());
        let life = Life { node, alive: lives, raft: replica, services, journal, changes, routes };
        keep_rotating(&life);
        self.seat(node, |seat| seat.life = Some(Arc::new(life)));
        let lies = self.seat(node, |seat| seat.lies.clone());
        let side = Arc::new(Front { side: PeerSide(raft.clone()), lies });
        self.0.net.attach(node, peer_address(node), raft.clone(), side, alive.clone());
        raft.run(self.0.net.transport(node, alive));
    }

    /// What a life begins with.
    fn prepare(&self, node: u32) -> (RaftConfig, Result<Seams, OpenError>, Alive, Shared) {
        let inner = &self.0;
        inner.trace.note(Kind::Node, (node, 0), b"start");
        inner.trace.tell(|| format!("node {node} starts"));
        let alive = Alive::new();
        let record = {
            let mut lives = inner.lives.lock().unwrap();
            lives.push(LifeRecord { node, started: inner.trace.stamp(), ended: None });
            lives.len() - 1
        };
        let mut seats = self.seats();
        let seat = seats.get_mut(&node).expect("a node of the plan");
        seat.lives += 1;
        seat.record = record;
        seat.alive = Some(alive.clone());
        let mut dice = Dice::new(inner.plan.seed ^ u64::from(node) << 32 ^ seat.lives);
        let is_voter = node <= inner.plan.voters;
        let mut initial: Vec<_> = self.voters().into_iter().map(initial_member).collect();
        initial.extend((!is_voter).then(|| initial_member(node)));
        let config = RaftConfig {
            cluster_name: CLUSTER.to_owned(),
            cluster_id: seat.cluster_id,
            new_cluster_id: Uuid::from_u64_pair(dice.roll(), dice.roll()),
            member: seat.as_member(is_voter),
            initial_members: initial,
            joins: seat.joins,
            begins_anew: std::mem::take(&mut seat.is_restored),
            lost_state: seat.lost_state,
            join_secret: seat.join_secret.clone(),
            heartbeat: HEARTBEAT,
            election: ELECTION,
            log_kept: inner.plan.log_kept,
            log: SMALL_LOG,
            seed: dice.roll(),
            version: "simulated".to_owned(),
            clock_rate: ClockRate::Real,
            settle: SETTLE,
            feature_level: conclave_core::features::SUPPORTED,
            keep_changes: Duration::MAX,
        };
        let clock = Arc::new(seat.clock.clone());
        let entropy = Arc::new(SeededEntropy::new(dice.roll()));
        let shared =
            Shared::new(api_config(seat, &inner.plan), clock.clone(), entropy, seat.node_key());
        let above = Above::new(self.with_ledger(seat, shared.observer()), shared.peer_seal());
        inner.aboves.lock().unwrap().push(above.clone());
        let (disk, fatal) = (Arc::new(seat.disk.clone()), self.fatal_hook(node, alive.clone()));
        let journals = JournalConfig {
            cluster: config.cluster_name.clone(),
            node,
            member: config.member.member,
            workers: 1..=1,
            records_copies: false,
            keep_bytes: KEEP_BYTES,
            answers_wait: false,
        };
        let audit = AllAuditFiles::open(disk.clone(), clock.clone(), journals, fatal.clone());
        let seams = audit.map(|audit| Seams {
            disk,
            spawner: Arc::new(TaskSpawner),
            fatal,
            clock,
            observer: Arc::new(above.clone()),
            seal: Arc::new(above),
            alarms: Arc::default(),
            certificate_over_ms: Arc::default(),
            audit,
            on_cluster_id: self.node_file(node),
        });
        (config, seams, alive, shared)
    }

    /// Nodes keep a ledger only in runs that restore a backup.
    fn with_ledger(&self, seat: &Seat, observer: Arc<dyn Observer>) -> Arc<dyn Observer> {
        if self.0.plan.maintenance.backups.is_none() {
            return observer;
        }
        let (cluster, node) = (self.clone(), seat.node);
        let cluster_id = move || cluster.seats().get(&node)?.cluster_id;
        Arc::new(SimLedger::new(observer, seat.disk.clone(), cluster_id))
    }

    /// The ledger on the disk of a node, with the lines that are not synced yet.
    pub fn ledger(&self, node: u32) -> Option<Vec<u8>> {
        self.seat(node, |seat| seat.disk.content(LEDGER_FILE))
    }

    /// Gives a node that has never run the disk onto which a backup was restored.
    pub fn use_restored_disk(&self, node: u32, disk: SimDisk) {
        self.seat(node, |seat| (seat.disk, seat.is_restored) = (disk, true));
    }

    fn fatal_hook(&self, node: u32, alive: Alive) -> FatalHook {
        let cluster = self.clone();
        FatalHook::new(move |reason, lost| {
            // A member that lies has said that the data is old: then the program starts again, and waits.
            if lost == Some(Lost::Trust) && alive.is() && !cluster.liars().is_empty() {
                cluster.seat(node, |seat| seat.excused = true);
            }
            cluster.ended_itself(node, &alive, reason);
        })
    }

    /// Nodes in whose name somebody has lied.
    pub fn liars(&self) -> BTreeSet<u32> {
        self.seats().values().filter(|seat| seat.has_lied).map(|seat| seat.node).collect()
    }

    /// Tells a node, as an Operator would, whom to refuse.
    pub fn refuse(&self, node: u32, others: BTreeSet<u32>) {
        self.seat(node, |seat| seat.refused.store(Arc::new(others)));
    }

    /// What `node.json` keeps.
    fn node_file(&self, node: u32) -> Arc<dyn Fn(Uuid) -> std::io::Result<()> + Send + Sync> {
        let cluster = self.clone();
        Arc::new(move |id| {
            cluster.seat(node, |seat| seat.cluster_id = Some(id));
            Ok(())
        })
    }

    /// Called by the node itself, in the middle of what it does: from here on it is dead.
    fn ended_itself(&self, node: u32, alive: &Alive, reason: &str) {
        if !alive.is() {
            return;
        }
        let excused = self.seats()[&node].excused;
        self.end(node, alive, LifeEnd::Fatal { reason: reason.to_owned(), excused });
    }

    fn end(&self, node: u32, alive: &Alive, how: LifeEnd) {
        let inner = &self.0;
        alive.end();
        inner.net.detach(node);
        inner.trace.note(Kind::Node, (node, 1), format!("{how:?}").as_bytes());
        inner.trace.tell(|| format!("node {node} ends: {how:?}"));
        let record = self.seats()[&node].record;
        inner.lives.lock().unwrap()[record].ended = Some((inner.trace.stamp(), how));
    }

    /// Cuts the power of a node, or of one that has just ended itself: what it has not synced is lost,
    /// torn or kept.
    pub fn crash(&self, node: u32, seed: u64) {
        let alive = self.seat(node, |seat| seat.alive.take());
        if let Some(alive) = alive.filter(Alive::is) {
            self.end(node, &alive, LifeEnd::Crashed);
        }
        let mut seats = self.seats();
        let seat = seats.get_mut(&node).expect("a node of the plan");
        seat.disk = seat.disk.crash(seed);
        seat.disk.set_commit_delay(COMMIT);
        seat.excused = false;
        let life = seat.life.take();
        drop(seats);
        if let Some(life) = life {
            retire(life.raft.clone());
        }
    }

    /// A node that is down has lost its state.
    pub fn lose_state(&self, node: u32) {
        // Without the file there is nothing to remove.
        self.seat(node, |seat| {
            drop(seat.disk.remove(STATE_FILE));
            seat.lost_state = true;
        });
    }

    /// A node that is down has lost all its data.
    pub fn lose_disk(&self, node: u32, dice: &mut Dice) {
        let trace = self.0.trace.clone();
        self.seat(node, |seat| {
            seat.begin_anew(dice);
            seat.disk.watch(trace, node);
            seat.disk.set_commit_delay(COMMIT);
        });
    }

    /// Nodes that run and are no members, by what the others know.
    pub fn outsiders(&self) -> Vec<u32> {
        let up = self.up();
        let is_known = |node: u32, member: u64| {
            let mut others = up.iter().filter(|life| life.node != node);
            others.any(|life| life.raft.members().iter().any(|it| it.member == member))
        };
        let joining: Vec<(u32, u64)> = {
            let seats = self.seats();
            let joining = seats.values().filter(|seat| seat.joins && seat.life.is_some());
            joining.map(|seat| (seat.node, seat.member)).collect()
        };
        let unknown = joining.into_iter().filter(|(node, member)| !is_known(*node, *member));
        unknown.map(|(node, _)| node).collect()
    }

    /// Stops a node in order.
    pub async fn stop(&self, node: u32) {
        let Some(life) = self.life(node) else { return };
        let stopped = timeout(PATIENCE, life.raft.shutdown()).await;
        let reason = match stopped {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("it does not stop".to_owned()),
        };
        match reason {
            None if life.alive.is() => self.end(node, &life.alive, LifeEnd::Stopped),
            None => {}
            Some(reason) => self.ended_itself(node, &life.alive, &reason),
        }
        self.seat(node, |seat| {
            // What the old life still holds in this process writes no more: an end of a process does not
            // close its files in order.
            seat.disk = seat.disk.hand_over();
            seat.life = None;
        });
    }

    /// Ends all lives and lets go of them: nodes know their cluster and the cluster its nodes, so neither
    /// would ever be freed.
    pub fn dismantle(&self) {
        let seats = std::mem::take(&mut *self.seats());
        for (node, seat) in &seats {
            self.0.net.detach(*node);
            seat.alive.iter().for_each(Alive::end);
        }
        self.0.aboves.lock().unwrap().drain(..).for_each(|above| above.cut());
    }

    /// Lets the disk of a node fail as `fault` says: from now on it may end itself.
    pub fn spoil_disk(&self, node: u32, fault: impl FnOnce(&SimDisk)) {
        self.seat(node, |seat| {
            seat.excused = true;
            fault(&seat.disk);
        });
    }

    /// Somebody begins to change what a node answers to the others, or ends it.
    pub fn lies(&self, node: u32, lies: bool) {
        self.seat(node, |seat| {
            seat.lies.store(lies, Ordering::Relaxed);
            seat.has_lied = true;
        });
        if let Some(life) = self.life(node) {
            hand_over_foreign_keys(&life, lies);
        }
    }

    /// How much longer a commit takes.
    pub fn slow_disk(&self, node: u32, by: Duration) {
        self.seat(node, |seat| seat.disk.set_commit_delay(COMMIT + by));
    }

    /// Does something to a wall clock.
    pub fn turn_clock(&self, node: u32, turn: impl FnOnce(&super::sim_clock::SimClock)) {
        self.reached_ms();
        self.seat(node, |seat| turn(&seat.clock));
    }

    /// The latest time that the wall clocks of a majority of the voters have shown until now.
    pub fn reached_ms(&self) -> u64 {
        let voters = self.0.plan.voters;
        let clocks = (1..=voters).map(|node| self.seat(node, |seat| seat.clock.wall_ms()));
        let now_ms = reached_by_majority(clocks, voters as usize).unwrap_or_default();
        now_ms.max(self.0.reached_ms.fetch_max(now_ms, Ordering::Relaxed))
    }

    /// Asks every member that is up for its digest after the newest index that all of them have
    /// applied.
    pub async fn compare_digests(&self) {
        let mut applied = Vec::new();
        for life in self.up() {
            applied.push(life.raft.report(None, Duration::ZERO).await.applied_index);
        }
        let Some(index) = applied.into_iter().min() else { return };
        for life in self.up() {
            let report = life.raft.report(Some(index), Duration::ZERO).await;
            if let Some(digest) = report.state_digest.filter(|_| report.applied_index == index) {
                let mut digests = self.0.digests.lock().unwrap();
                digests.entry(index).or_default().entry(digest).or_default().insert(life.node);
            }
        }
    }

    /// Calls a node as a client does: there and back over the network, in `patience`. `is_use`: it is an
    /// operation of the data plane.
    pub(crate) async fn call(
        &self,
        node: u32,
        patience: Duration,
        is_use: bool,
        ask: Box<dyn FnOnce(Routes) -> Answering + Send>,
    ) -> Reply<Box<dyn Any + Send>> {
        let end = Instant::now() + patience;
        let Some(there) = self.0.net.client_hop() else {
            sleep_until(end).await;
            return Reply::Unknown;
        };
        sleep(there).await;
        let Some(life) = self.life(node) else { return Reply::NotReached };
        // A task of its own: a node goes on with a call whose caller has gone.
        let mut answering = tokio::spawn(ask(life.routes.clone()));
        let answer = tokio::select! {
            biased;
            () = life.alive.ended() => return Reply::Unknown,
            answer = &mut answering => answer,
            () = sleep_until(end) => return Reply::Unknown,
        };
        if is_use && matches!(answer, Ok(Ok(_))) {
            self.answered(&life);
        }
        let Some(back) = self.0.net.client_hop() else {
            sleep_until(end).await;
            return Reply::Unknown;
        };
        sleep(back).await;
        // A task that has panicked answers nobody; the panic is kept elsewhere.
        answer.map_or(Reply::Unknown, reply)
    }

    fn answered(&self, life: &Life) {
        if let Err(what) = life.journal.answered() {
            self.0.unrecorded.lock().unwrap().push(format!("node {}: {what}", life.node));
        }
    }

    fn seats(&self) -> MutexGuard<'_, BTreeMap<u32, Seat>> {
        self.0.seats.lock().unwrap()
    }

    fn seat<T>(&self, node: u32, change: impl FnOnce(&mut Seat) -> T) -> T {
        change(self.seats().get_mut(&node).expect("a node of the plan"))
    }
}

/// The journal of the one runtime that a simulated node has, synced for as long as the node lives.
fn keep_synced(files: &AllAuditFiles, alive: &Alive) -> Arc<Journal> {
    let (journals, alive) = (files.uses.clone(), alive.clone());
    let journal = journals.all()[0].clone();
    tokio::spawn(async move {
        tokio::select! {
            () = alive.ended() => {}
            () = journals.keep_synced() => {}
        }
    });
    journal
}

/// Lets a node do what it does by itself, for as long as it lives.
fn keep_rotating(life: &Life) {
    let (services, alive) = (life.services.clone(), life.alive.clone());
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = alive.ended() => {}
            () = services.keep_rotating() => {}
            () = services.keep_asking_back_in() => {}
            () = services.keep_reporting_uses() => {}
            () = services.keep_advancing_ceremonies() => {}
        }
    });
}

fn reply<T>(answer: Result<tonic::Response<T>, Status>) -> Reply<T> {
    match answer {
        Ok(response) => Reply::Answer(response.into_inner()),
        Err(status) => match status.get_error_details().error_info() {
            Some(info) if info.reason == "OUTCOME_UNKNOWN" => Reply::Unknown,
            Some(info) => Reply::Refused(info.reason.clone()),
            None => Reply::Refused(format!("{:?}: {}", status.code(), status.message())),
        },
    }
}

/// Ends what a dead node left running. Its disk and network are gone, so it can do nothing any more.
fn retire(raft: RaftNode) {
    tokio::spawn(async move {
        let _ = raft.shutdown().await;
    });
}

fn api_config(seat: &Seat, plan: &Plan) -> ApiConfig {
    ApiConfig {
        version: "simulated".to_owned(),
        readmissions_per_day: if plan.readmission { READMISSIONS } else { 0 },
        refused: seat.refused.clone(),
        ..ApiConfig::new(CLUSTER, seat.node)
    }
}
