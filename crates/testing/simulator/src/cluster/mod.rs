//! The simulated cluster: starts, crashes, stops and calls its nodes.

mod audit_journal;
pub(crate) mod bucket;
pub(crate) mod byzantine;
mod claims;
pub(crate) mod host;
mod notifications;
pub mod panics;
mod revocation_log;
mod services_link;
pub mod sim_clock;
mod startup;

use conclave_core::membership::quorum::Quorum;
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use conclave_core::ports::platform::Clock as _;
use conclave_core::ports::replica::{NodeRole, Replica};
use conclave_core::seal::model::SealRecord;
use conclave_core::state::State;
use conclave_formats::token::join::JoinToken;
use conclave_proto::dispatch::Routes;
use conclave_raft::RaftNode;
use conclave_raft::transport::messages::JoinSecret;
use conclave_service::ports::NotificationTransportHandle;
use conclave_storage::{DataLossKind, Disk, FatalHook, STATE_FILE};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;
use tonic_types::StatusExt;
use uuid::Uuid;

use super::evidence::{CallCounts, IncarnationRecord, NodeStopReason, UseCounts};
use super::net::{RunningFlag, SimNet};
use super::plan::SimulationPlan;
use bucket::SimBucket;
use byzantine::hand_over_foreign_keys;
use conclave_testkit::trace::{Trace, TraceEventKind};
use conclave_testkit::{SeededRng, SimDisk};
use host::{NodeIncarnation, SimHost};
use revocation_log::LEDGER_FILE;
use services_link::ServicesLink;

/// Name of the simulated cluster, as it appears in certificates.
pub const CLUSTER: &str = "simulated";

/// Raft heartbeat interval. Shorter than in production, so that a run includes many elections.
pub const HEARTBEAT: Duration = Duration::from_millis(100);
/// Lower end of the election timeout; the upper end is twice as long.
pub const ELECTION: Duration = Duration::from_millis(500);

/// How long a commit of the log takes on a healthy disk.
const COMMIT: Duration = Duration::from_millis(1);

/// Timeout for steps that must succeed because no fault interferes, such as forming the cluster.
pub const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// A simulated cluster. Clones refer to the same cluster.
#[derive(Clone)]
pub struct SimCluster(Arc<SimClusterState>);

struct SimClusterState {
    plan: SimulationPlan,
    trace: Trace,
    net: SimNet,
    bucket: Mutex<SimBucket>,
    unsealed_witnesses: Mutex<BTreeSet<u32>>,
    seats: Mutex<BTreeMap<u32, SimHost>>,
    lives: Mutex<Vec<IncarnationRecord>>,
    /// The Raft-to-services links of every node incarnation so far, kept so that `dismantle` can break them.
    aboves: Mutex<Vec<ServicesLink>>,
    digests: Mutex<BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>>>,
    unrecorded: Mutex<Vec<String>>,
    calls: Mutex<CallCounts>,
    uses_of_keys: Arc<Mutex<UseCounts>>,
    /// The latest time that the wall clocks of a majority of the voters have ever shown.
    reached_ms: AtomicU64,
}

/// The result of an API call, as the client sees it.
#[derive(Debug)]
pub enum Reply<T> {
    /// A successful response.
    Answer(T),
    /// A rejection, with its stable error reason. The call had no effect.
    Refused(String),
    /// The node was down. The call had no effect.
    NotReached,
    /// No response, or `OUTCOME_UNKNOWN`. The call may have taken effect, or may do so later.
    Unknown,
}

impl<T> Reply<T> {
    /// Maps a successful response with `change` and leaves the other variants unchanged.
    pub(crate) fn map<U>(self, change: impl FnOnce(T) -> U) -> Reply<U> {
        match self {
            Reply::Answer(answer) => Reply::Answer(change(answer)),
            Reply::Refused(reason) => Reply::Refused(reason),
            Reply::NotReached => Reply::NotReached,
            Reply::Unknown => Reply::Unknown,
        }
    }
}

/// Marks a response for which the node's audit log must have the record of a successful operation.
#[derive(Clone)]
pub(crate) struct KeyUse;

/// A call in progress on a node. The response is type-erased to avoid compiling a large task for every RPC.
pub(crate) type ResponseFuture =
    Pin<Box<dyn Future<Output = Result<tonic::Response<Box<dyn Any + Send>>, Status>> + Send>>;

impl SimCluster {
    /// Creates a cluster whose nodes have empty disks and are not started yet.
    pub fn new(plan: &SimulationPlan, trace: Trace) -> SimCluster {
        let mut dice = SeededRng::new(plan.seed);
        let net = SimNet::new(trace.clone(), dice.roll());
        let mut seats = BTreeMap::new();
        for node in 1..=plan.voters + plan.learners {
            let seat = SimHost::new(node, &mut dice);
            seat.disk.watch(trace.clone(), node);
            seat.disk.set_commit_delay(COMMIT);
            seats.insert(node, seat);
        }
        SimCluster(Arc::new(SimClusterState {
            plan: plan.clone(),
            trace,
            net,
            bucket: Mutex::default(),
            unsealed_witnesses: Mutex::default(),
            seats: Mutex::new(seats),
            lives: Mutex::default(),
            aboves: Mutex::default(),
            digests: Mutex::default(),
            unrecorded: Mutex::default(),
            calls: Mutex::default(),
            uses_of_keys: Arc::default(),
            reached_ms: AtomicU64::new(0),
        }))
    }

    /// Returns the plan of the run.
    pub fn plan(&self) -> &SimulationPlan {
        &self.0.plan
    }

    /// Returns the event trace of the run.
    pub fn trace(&self) -> &Trace {
        &self.0.trace
    }

    /// Returns the simulated network.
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

    /// All nodes but the witnesses, up or down.
    pub fn key_holders(&self) -> Vec<u32> {
        self.nodes().into_iter().filter(|node| !self.is_witness(*node)).collect()
    }

    /// Whether the plan makes a node a witness.
    pub fn is_witness(&self, node: u32) -> bool {
        self.0.plan.sites.witnesses.contains(&node)
    }

    /// Records the witnesses that are unsealed now.
    pub(crate) fn note_unsealed_witnesses(&self) {
        let unsealed = self
            .up()
            .into_iter()
            .filter(|life| self.is_witness(life.node) && !life.services.is_sealed());
        self.0.unsealed_witnesses.lock().unwrap().extend(unsealed.map(|life| life.node));
    }

    /// Returns the witnesses that have been found unsealed.
    pub(crate) fn unsealed_witnesses(&self) -> BTreeSet<u32> {
        self.0.unsealed_witnesses.lock().unwrap().clone()
    }

    /// Returns a node that considers itself the leader.
    pub(crate) async fn leader(&self) -> Option<u32> {
        for life in self.up() {
            if life.raft.report(None, Duration::ZERO).await.role == NodeRole::Leader {
                return Some(life.node);
            }
        }
        None
    }

    /// Returns the ID of the cluster that a node's data belongs to.
    pub(crate) fn cluster_id(&self, node: u32) -> Option<Uuid> {
        self.seat(node, |seat| seat.cluster_id)
    }

    /// Returns the node's running incarnation, or `None` if the node is down.
    pub fn life(&self, node: u32) -> Option<Arc<NodeIncarnation>> {
        self.seats()[&node].life.clone().filter(|life| life.alive.is())
    }

    /// All nodes that are up.
    pub fn up(&self) -> Vec<Arc<NodeIncarnation>> {
        self.nodes().into_iter().filter_map(|node| self.life(node)).collect()
    }

    /// Returns the applied index and the seal record of the running node that has applied the most entries.
    pub fn newest_seal(&self) -> Option<(u64, SealRecord)> {
        let states = self.up().into_iter().map(|life| life.raft.state());
        let newest = states.max_by_key(|state| state.applied_index())?;
        Some((newest.applied_index(), State(&*newest).seal()?))
    }

    /// Returns the nodes that have stopped on a fatal error and have not been restarted.
    pub fn fallen(&self) -> Vec<u32> {
        let seats = self.seats();
        let fallen = |seat: &&SimHost| seat.life.as_ref().is_some_and(|life| !life.alive.is());
        seats.values().filter(fallen).map(|seat| seat.node).collect()
    }

    /// Returns the records of all node incarnations so far.
    pub fn lives(&self) -> Vec<IncarnationRecord> {
        self.0.lives.lock().unwrap().clone()
    }

    /// Returns the state digests collected so far, as log index to digest to reporting nodes.
    pub fn digests(&self) -> BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>> {
        self.0.digests.lock().unwrap().clone()
    }

    /// Returns the key uses that the nodes have granted and audited.
    pub fn uses_of_keys(&self) -> UseCounts {
        self.0.uses_of_keys.lock().unwrap().clone()
    }

    /// Returns descriptions of the data-plane operations that succeeded without an audit record.
    pub fn unrecorded(&self) -> Vec<String> {
        self.0.unrecorded.lock().unwrap().clone()
    }

    /// Counts a request to the RPC with this HTTP path.
    pub(crate) fn count_call(&self, path: &'static str, has_succeeded: bool) {
        *self.0.calls.lock().unwrap().entry(path).or_default() += u64::from(has_succeeded);
    }

    /// Returns the counts of the requests so far, and resets them.
    pub(crate) fn take_call_counts(&self) -> CallCounts {
        std::mem::take(&mut self.0.calls.lock().unwrap())
    }

    /// Starts the voters and waits until each has passed a read barrier.
    pub async fn form(&self) {
        for node in self.voters() {
            self.start(node).await;
        }
        for life in self.up() {
            life.raft.read_barrier(PROGRESS_TIMEOUT).await.expect("new members form a cluster");
        }
    }

    /// Starts a new node with its join token, and waits until the node has caught up with the leader.
    pub async fn join(&self, node: u32, token: &str) {
        self.give_join_token(node, token);
        self.start(node).await;
        let life = self.life(node).expect("nothing hinders it");
        life.raft.read_barrier(PROGRESS_TIMEOUT).await.expect("a learner catches up");
    }

    /// Gives a join token to a node with an empty disk. Nothing else tells the node that a cluster exists.
    pub(crate) fn give_join_token(&self, node: u32, token: &str) {
        let JoinToken { token, directions } =
            JoinToken::find(&token.into()).expect("the cluster has issued it");

        self.seat(node, |seat| {
            seat.join_secret = Some(JoinSecret(*token.secret()));
            seat.join_cluster = directions.map(|directions| directions.cluster_id);
            seat.joins = false;
            seat.lost_state = false;
        });
    }

    /// Sets the nodes that `node` knows at its next start, including itself.
    pub(crate) fn set_initial_members(&self, node: u32, members: Vec<u32>) {
        self.seat(node, |seat| seat.initial_members = Some(members));
    }

    /// Returns the contents of a node's revocation log, including lines that are not synced yet.
    pub fn ledger(&self, node: u32) -> Option<Vec<u8>> {
        self.seat(node, |seat| seat.disk.content(LEDGER_FILE))
    }

    /// Installs a disk that holds a restored backup in a node that has never run.
    pub fn use_restored_disk(&self, node: u32, disk: SimDisk) {
        self.seat(node, |seat| (seat.disk, seat.is_restored) = (disk, true));
        self.bucket().history.is_of_recovered_cluster = true;
    }

    fn fatal_hook(&self, node: u32, alive: RunningFlag) -> FatalHook {
        let cluster = self.clone();
        FatalHook::new(move |reason, lost| {
            // A Byzantine peer can falsely report a rollback. The node then restarts and waits, which is expected.
            if lost == Some(DataLossKind::Trust)
                && alive.is()
                && !cluster.byzantine_nodes().is_empty()
            {
                cluster.seat(node, |seat| seat.excused = true);
            }
            cluster.record_fatal_error(node, &alive, reason);
        })
    }

    /// Returns the nodes that have been Byzantine at some point in the run.
    pub fn byzantine_nodes(&self) -> BTreeSet<u32> {
        self.seats().values().filter(|seat| seat.has_lied).map(|seat| seat.node).collect()
    }

    /// Sets the peers that `node` refuses to talk to, as an Operator would.
    pub fn refuse(&self, node: u32, others: BTreeSet<u32>) {
        self.seat(node, |seat| seat.refused.store(Arc::new(others)));
    }

    /// Sets the transport through which `node` sends notifications from its next start on.
    pub fn use_notification_transport(&self, node: u32, transport: NotificationTransportHandle) {
        self.seat(node, |seat| seat.notices = transport);
    }

    /// Records a fatal error that the node raised itself. The node counts as dead from this moment on.
    fn record_fatal_error(&self, node: u32, alive: &RunningFlag, reason: &str) {
        if !alive.is() {
            return;
        }
        let excused = self.seats()[&node].excused;
        self.end(node, alive, NodeStopReason::Fatal { reason: reason.to_owned(), excused });
    }

    fn end(&self, node: u32, alive: &RunningFlag, how: NodeStopReason) {
        let inner = &self.0;
        alive.end();
        inner.net.detach(node);
        inner.trace.note(TraceEventKind::Node, (node, 1), format!("{how:?}").as_bytes());
        inner.trace.tell(|| format!("node {node} ends: {how:?}"));
        let record = self.seats()[&node].record;
        inner.lives.lock().unwrap()[record].ended = Some((inner.trace.stamp(), how));
    }

    /// Cuts the power to a node, including one that has just stopped on a fatal error. Unsynced writes are lost, torn
    /// or kept, depending on `seed`.
    pub fn crash(&self, node: u32, seed: u64) {
        self.halt(node, |disk| disk.crash(seed));
    }

    /// Makes the node's next start that of the release with this feature level.
    pub fn install_release(&self, node: u32, feature_level: u32) {
        self.seat(node, |seat| seat.feature_level = feature_level);
    }

    /// Kills a node's process. The operating system keeps all that it has written.
    pub fn kill(&self, node: u32) {
        self.halt(node, SimDisk::hand_over);
    }

    /// Returns a handle to a node's disk.
    pub(crate) fn disk(&self, node: u32) -> SimDisk {
        self.seat(node, |seat| seat.disk.clone())
    }

    fn halt(&self, node: u32, next_disk: impl FnOnce(&SimDisk) -> SimDisk) {
        let alive = self.seat(node, |seat| seat.alive.take());
        if let Some(alive) = alive.filter(RunningFlag::is) {
            self.end(node, &alive, NodeStopReason::Crashed);
        }
        let mut seats = self.seats();
        let seat = seats.get_mut(&node).expect("a node of the plan");
        seat.disk = next_disk(&seat.disk);
        seat.disk.set_commit_delay(COMMIT);
        // An injected disk fault outlasts a killed process, and stops the next one too.
        seat.excused = seat.disk.is_faulty();
        let life = seat.life.take();
        drop(seats);
        if let Some(life) = life {
            retire(life.raft.clone());
        }
    }

    /// Deletes the state file of a stopped node.
    pub fn lose_state(&self, node: u32) {
        // Ignore the error: the file may not exist.
        self.seat(node, |seat| {
            drop(seat.disk.remove(STATE_FILE));
            seat.lost_state = true;
        });
    }

    /// Replaces the disk of a stopped node with an empty one.
    pub fn lose_disk(&self, node: u32, dice: &mut SeededRng) {
        let trace = self.0.trace.clone();
        self.seat(node, |seat| {
            seat.begin_anew(dice);
            seat.disk.watch(trace, node);
            seat.disk.set_commit_delay(COMMIT);
        });
    }

    /// Returns the nodes that are waiting to join and that no other running node lists as a member.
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

    /// Shuts a node down gracefully.
    pub async fn stop(&self, node: u32) {
        let Some(life) = self.life(node) else { return };
        let stopped = timeout(PROGRESS_TIMEOUT, life.raft.shutdown()).await;
        let reason = match stopped {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("it does not stop".to_owned()),
        };
        match reason {
            None if life.alive.is() => self.end(node, &life.alive, NodeStopReason::Stopped),
            None => {}
            Some(reason) => self.record_fatal_error(node, &life.alive, &reason),
        }
        self.seat(node, |seat| {
            // Another fault may have crashed and restarted the node during the shutdown.
            if seat.life.take_if(|current| Arc::ptr_eq(current, &life)).is_some() {
                // Invalidate the file handles that the old incarnation still holds, so that they write nothing more. A
                // process that exits does not close its files cleanly either.
                seat.disk = seat.disk.hand_over();
            }
        });
    }

    /// Stops and drops all nodes. The nodes and the cluster reference each other, so neither would be freed otherwise.
    pub fn dismantle(&self) {
        let seats = std::mem::take(&mut *self.seats());
        for (node, seat) in &seats {
            self.0.net.detach(*node);
            seat.alive.iter().for_each(RunningFlag::end);
        }
        self.0.aboves.lock().unwrap().drain(..).for_each(|above| above.cut());
    }

    /// Injects `fault` into a node's disk. From then on, a fatal error on that node is not a violation.
    pub fn inject_disk_fault(&self, node: u32, fault: impl FnOnce(&SimDisk)) {
        self.seat(node, |seat| {
            seat.excused = true;
            fault(&seat.disk);
        });
    }

    /// Turns Byzantine behaviour on or off: while on, the node's responses to its peers are tampered with.
    pub fn lies(&self, node: u32, lies: bool) {
        self.seat(node, |seat| {
            seat.lies.store(lies, Ordering::Relaxed);
            seat.has_lied = true;
        });
        if let Some(life) = self.life(node) {
            hand_over_foreign_keys(&life, lies);
        }
    }

    /// Sets the extra latency of each commit on a node's disk.
    pub fn slow_disk(&self, node: u32, by: Duration) {
        self.seat(node, |seat| seat.disk.set_commit_delay(COMMIT + by));
    }

    /// Applies `turn` to a node's wall clock, for example to make it jump.
    pub fn adjust_clock(&self, node: u32, turn: impl FnOnce(&sim_clock::SimClock)) {
        self.reached_ms();
        self.seat(node, |seat| turn(&seat.clock));
    }

    /// The latest time that the wall clocks of a majority of the voters have shown until now.
    pub fn reached_ms(&self) -> u64 {
        let clock_of = |node: &u32| Some(self.seat(*node, |seat| seat.clock.wall_ms()));
        let now_ms = Quorum::of(1..=self.0.plan.voters).reached(clock_of).unwrap_or_default();
        now_ms.max(self.0.reached_ms.fetch_max(now_ms, Ordering::Relaxed))
    }

    /// Collects each running member's state digest at the highest log index that all of them have applied.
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

    /// Calls a node as a client would, over the simulated network and with the timeout `patience`.
    pub(crate) async fn call(
        &self,
        node: u32,
        patience: Duration,
        ask: Box<dyn FnOnce(Routes) -> ResponseFuture + Send>,
    ) -> Reply<Box<dyn Any + Send>> {
        let end = Instant::now() + patience;
        let Some(there) = self.0.net.client_hop() else {
            sleep_until(end).await;
            return Reply::Unknown;
        };
        sleep(there).await;
        let Some(life) = self.life(node) else { return Reply::NotReached };
        // Use a separate task, because a node keeps processing a call after its client has given up.
        let mut answering = tokio::spawn(ask(life.routes.clone()));
        let answer = tokio::select! {
            biased;
            () = life.alive.ended() => return Reply::Unknown,
            answer = &mut answering => answer,
            () = sleep_until(end) => return Reply::Unknown,
        };
        if matches!(&answer, Ok(Ok(response)) if response.extensions().get::<KeyUse>().is_some()) {
            self.answered(&life);
        }
        let Some(back) = self.0.net.client_hop() else {
            sleep_until(end).await;
            return Reply::Unknown;
        };
        sleep(back).await;
        // A panicked task sends no response. The panic itself is recorded separately.
        answer.map_or(Reply::Unknown, reply)
    }

    fn answered(&self, life: &NodeIncarnation) {
        if let Err(what) = life.journal.answered() {
            self.0.unrecorded.lock().unwrap().push(format!("node {}: {what}", life.node));
        }
    }

    fn seats(&self) -> MutexGuard<'_, BTreeMap<u32, SimHost>> {
        self.0.seats.lock().unwrap()
    }

    fn seat<T>(&self, node: u32, change: impl FnOnce(&mut SimHost) -> T) -> T {
        change(self.seats().get_mut(&node).expect("a node of the plan"))
    }
}

/// Converts the result of a gRPC call.
pub(crate) fn reply<T>(answer: Result<tonic::Response<T>, Status>) -> Reply<T> {
    match answer {
        Ok(response) => Reply::Answer(response.into_inner()),
        Err(status) => match status.get_error_details().error_info() {
            Some(info) if info.reason == "OUTCOME_UNKNOWN" => Reply::Unknown,
            Some(info) => Reply::Refused(info.reason.clone()),
            None => Reply::Refused(format!("{:?}: {}", status.code(), status.message())),
        },
    }
}

/// Shuts down the leftover Raft tasks of a dead node. They have already lost their disk and network.
fn retire(raft: RaftNode) {
    tokio::spawn(async move {
        let _ = raft.shutdown().await;
    });
}
