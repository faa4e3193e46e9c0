//! An in-process test cluster: the real member code on simulated disks, with messages delivered by direct calls. Time
//! comes from tokio's paused clock.

use conclave_core::health::alarms::{AlarmKind, Alarms};
use conclave_core::ids::{CeremonyId, MemberId, RequestId};
use conclave_core::machine::command::{Command, RecordShare};
use conclave_core::machine::entry::{Caller, EntryTime, Proposal};
use conclave_core::machine::outcome::Applied;
use conclave_core::ports::replica::{
    ApplyObserver, Barrier, BoxFuture, Member, MemberIncarnation, PeerSealHandler, ProposeError,
    Replica,
};
use conclave_core::state::digest::TouchedRecordKey;
use conclave_core::state::record_store::RecordsRead;
use conclave_raft::transport::messages::{
    InstallSnapshotResponse, MAX_FRAME_BYTES, ObservedPeerProgress, PROTOCOL, PeerHeader,
    PeerRequest, PeerResponse, SnapshotHeaderFrame,
};
use conclave_raft::transport::{
    AppendResponseStream, PeerHandler, PeerTarget, PeerTransport, TransportError,
};
use conclave_raft::{
    ClockRate, InitialMember, MemberOpenError, PeerRequestHandler, RaftConfig, RaftDependencies,
    RaftNode,
};
use conclave_storage::{AuditLogFiles, JournalConfig, SnapshotFile};
use conclave_testkit::{FatalErrorRecorder, ManualClock, SMALL_LOG, SimDisk, TaskSpawner};
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use uuid::Uuid;

pub const PATIENCE: Duration = Duration::from_secs(60);

/// The simulated network: all members by node id, and the faults to inject.
#[derive(Default)]
struct TestNetworkState {
    members: BTreeMap<u32, (PeerHeader, Arc<PeerRequestHandler>)>,
    cut: BTreeSet<u32>,
    read_index_asked: u64,
    starts: u64,
    gate: Option<Arc<tokio::sync::Notify>>,
    /// Whether to drop the next response to a forwarded proposal.
    lose_proposed: bool,
    /// Whether to drop the next leadership transfer request.
    lose_transfer: bool,
    /// Requests to these members never get a response.
    silent: BTreeSet<u32>,
    /// These members participate in Raft, but ignore requests for a status report.
    without_reports: BTreeSet<u32>,
    /// Number of leadership confirmation requests, by recipient.
    confirm_asked: BTreeMap<u32, u64>,
    /// Raft messages (votes, appends) to these members are dropped; introductions still arrive.
    deaf: BTreeSet<u32>,
    /// Milliseconds added to the time in every ReadIndex response.
    ahead_ms: u64,
    /// Whether to drop log entries in transit. Vote requests still arrive.
    lose_entries: bool,
    /// The member that falsely reports every peer as rolled back.
    slanderer: Option<u32>,
    /// Whether every pre-vote is refused with the highest possible term.
    false_pre_vote_terms: bool,
    /// The most recently sent snapshot, with its sender and recipient.
    sent_snapshot: Option<SentSnapshot>,
    /// Number of snapshot transfers attempted, successful or not.
    snapshots: u64,
    /// If set, each snapshot waits for a value from this channel: `true` delivers it and `false` drops it.
    snapshot_gate: Option<Arc<tokio::sync::Mutex<mpsc::UnboundedReceiver<bool>>>>,
}

impl TestNetworkState {
    /// Counts a request, and returns whether it should go unanswered.
    fn notes(&mut self, request: &PeerRequest, to: u32) -> bool {
        if matches!(request, PeerRequest::Confirm(_)) {
            *self.confirm_asked.entry(to).or_default() += 1;
        }
        let lost = matches!(request, PeerRequest::TransferLeader(_)) && self.lose_transfer;
        self.lose_transfer &= !lost;
        let withheld =
            matches!(request, PeerRequest::Report(..)) && self.without_reports.contains(&to);
        lost || withheld || self.silent.contains(&to)
    }
}

/// A snapshot as it went over the network.
#[derive(Clone)]
pub struct SentSnapshot {
    pub from: PeerHeader,
    pub to: u32,
    pub head: SnapshotHeaderFrame,
    pub chunks: Vec<Vec<u8>>,
}

#[derive(Clone, Default)]
pub struct RaftTestCluster {
    net: Arc<Mutex<TestNetworkState>>,
    pub log_kept: u64,
    /// Prefix of every member's address. Test clusters with different prefixes cannot reach each other.
    pub hosts: &'static str,
    /// Offset added to all member ids.
    pub member_ids: u64,
    /// The feature level supported by members that are started from now on.
    pub feature_level: u32,
    size: u32,
}

pub struct TestMember {
    pub node: RaftNode,
    pub disk: SimDisk,
    pub fatal: FatalErrorRecorder,
    pub audit: AuditLogFiles,
}

impl RaftTestCluster {
    pub fn new(size: u32) -> RaftTestCluster {
        RaftTestCluster {
            size,
            log_kept: 10_000,
            hosts: "node",
            feature_level: 1,
            ..RaftTestCluster::default()
        }
    }

    /// Creates a test cluster whose feature level lets an operator add members.
    pub fn operated(size: u32) -> RaftTestCluster {
        RaftTestCluster {
            feature_level: crate::raft::operator_commands::SINCE,
            ..RaftTestCluster::new(size)
        }
    }

    /// Starts all members on new disks and waits until each has applied the first entry.
    pub async fn form(&self) -> Vec<TestMember> {
        let mut members = Vec::new();
        for id in 1..=self.size {
            members.push(self.start(id, SimDisk::default(), None).await);
        }
        for member in &members {
            barrier(&member.node).await;
        }
        members
    }

    /// Starts a member on a disk; `cluster` is what `node.json` would hold.
    pub async fn start(&self, id: u32, disk: SimDisk, cluster: Option<Uuid>) -> TestMember {
        self.start_as(id, self.identity(id).member, disk, cluster).await
    }

    /// Returns the member record of node `id`. Nodes beyond the first `size` are learners.
    pub fn identity(&self, id: u32) -> Member {
        Member {
            member: self.member_ids + u64::from(id) * 111,
            node_id: id,
            api: format!("api-{id}:1"),
            peer: self.address(id),
            node_key: [id as u8; 32],
            voter: id <= self.size,
        }
    }

    /// Returns a seed that is unique to each start of a member, but the same in every test run.
    fn next_start(&self, member: u64) -> u64 {
        let mut net = self.net.lock();
        net.starts += 1;
        member * 1_000 + net.starts
    }

    pub async fn start_as(
        &self,
        id: u32,
        member: u64,
        disk: SimDisk,
        cluster: Option<Uuid>,
    ) -> TestMember {
        self.try_start(id, member, disk, cluster).await.unwrap()
    }

    pub async fn try_start(
        &self,
        id: u32,
        member: u64,
        disk: SimDisk,
        cluster: Option<Uuid>,
    ) -> Result<TestMember, MemberOpenError> {
        let seed = self.next_start(member);
        let (opened, _) = self.open(id, member, seed, disk, cluster).await?;
        let node = &opened.node;
        let side = Arc::new(node.peer_handler());
        let incarnation = 0;
        let header = PeerHeader {
            protocol: PROTOCOL,
            cluster_name: "test".to_owned(),
            cluster_id: None,
            node_id: id,
            member,
            incarnation,
            start: seed,
            to: None,
        };
        self.net.lock().members.insert(id, (header, side));
        node.run(Arc::new(InProcessTransport {
            world: self.clone(),
            from: id,
            node: node.clone(),
        }));
        Ok(opened)
    }

    /// Opens a member without running it. Also returns its alarms, which live exactly as long as the member.
    async fn open(
        &self,
        id: u32,
        member: u64,
        seed: u64,
        disk: SimDisk,
        cluster: Option<Uuid>,
    ) -> Result<(TestMember, Weak<Alarms>), MemberOpenError> {
        let fatal = FatalErrorRecorder::default();
        let initial_members = (1..=self.size)
            .map(|id| InitialMember { id, peer: self.address(id), api: format!("api-{id}:1") })
            .collect();
        let config = RaftConfig {
            cluster_name: "test".to_owned(),
            cluster_id: cluster,
            new_cluster_id: Uuid::from_u128(u128::from(member)),
            member: Member { member, ..self.identity(id) },
            initial_members,
            joins: false,
            is_forced_new: false,
            lost_state: false,
            join_secret: None,
            heartbeat: Duration::from_millis(250),
            election: Duration::from_millis(1_500),
            log_kept: self.log_kept,
            log: SMALL_LOG,
            seed,
            version: "test".to_owned(),
            clock_rate: ClockRate::Real,
            settle: Duration::ZERO,
            feature_level: self.feature_level,
            state_cache_bytes: conclave_storage::limits::STATE_CACHE_BYTES,
            keep_changes: Duration::MAX,
        };
        let clock = Arc::new(ManualClock::default());
        clock.advance_ms(1_000);
        let journals = JournalConfig {
            cluster: "test".to_owned(),
            node: id,
            member,
            workers: 1..=1,
            records_copies: true,
            keep_bytes: 1 << 20,
            answers_wait: false,
        };
        let files = Arc::new(disk.clone());
        let audit = AuditLogFiles::open(files, clock.clone(), journals, fatal.hook()).unwrap();
        let deps = RaftDependencies {
            disk: Arc::new(disk.clone()),
            spawner: Arc::new(TaskSpawner),
            fatal: fatal.hook(),
            clock,
            observer: Arc::new(NoopNodeHooks),
            seal: Arc::new(NoopNodeHooks),
            alarms: Arc::default(),
            certificate_over_ms: Arc::default(),
            audit: audit.clone(),
            on_cluster_id: Arc::new(|_| Ok(())),
        };
        let alarms = Arc::downgrade(&deps.alarms);
        let node = RaftNode::open(config, deps).await?;
        Ok((TestMember { node, disk, fatal, audit }, alarms))
    }

    /// Takes a member off the network, or puts it back.
    pub fn cut(&self, id: u32, cut: bool) {
        let mut net = self.net.lock();
        if cut {
            net.cut.insert(id)
        } else {
            net.cut.remove(&id)
        };
    }

    /// Sets whether Raft messages to a member are dropped.
    pub fn deafen(&self, id: u32, deaf: bool) {
        let mut net = self.net.lock();
        if deaf {
            net.deaf.insert(id)
        } else {
            net.deaf.remove(&id)
        };
    }

    /// Makes member `by` falsely report every peer as rolled back. `None` turns this off.
    pub fn slander(&self, by: Option<u32>) {
        self.net.lock().slanderer = by;
    }

    /// Makes every member refuse pre-votes with the highest possible term.
    pub fn falsify_pre_vote_terms(&self, falsify: bool) {
        self.net.lock().false_pre_vote_terms = falsify;
    }

    /// Makes ReadIndex responses carry a time `ahead_ms` in the future.
    pub fn tell_ahead(&self, ahead_ms: u64) {
        self.net.lock().ahead_ms = ahead_ms;
    }

    /// Sets whether log entries are dropped in transit. Vote requests still arrive.
    pub fn lose_entries(&self, lose: bool) {
        self.net.lock().lose_entries = lose;
    }

    pub fn sent_snapshot(&self) -> Option<SentSnapshot> {
        self.net.lock().sent_snapshot.clone()
    }

    /// Returns a member's request header and its handler for peer requests.
    pub fn side(&self, id: u32) -> (PeerHeader, Arc<PeerRequestHandler>) {
        self.net.lock().members[&id].clone()
    }

    /// Kills a member and returns its disk. `seed` determines which unsynced writes are lost.
    pub fn kill(&self, id: u32, member: TestMember, seed: u64) -> SimDisk {
        let disk = member.disk.crash(seed);
        self.net.lock().members.remove(&id);
        tokio::spawn(async move {
            // Ignore the result: every operation on the fenced disk fails.
            let _ = member.node.shutdown().await;
        });
        disk
    }

    /// Holds back every ReadIndex response until the returned gate is notified.
    pub fn gate_read_index(&self) -> Arc<tokio::sync::Notify> {
        let gate = Arc::new(tokio::sync::Notify::new());
        self.net.lock().gate = Some(gate.clone());
        gate
    }

    /// Holds back every snapshot in transit. Sending `true` delivers one and `false` drops one. Once the sender is
    /// dropped, all snapshots are delivered.
    pub fn gate_snapshots(&self) -> mpsc::UnboundedSender<bool> {
        let (open, gate) = mpsc::unbounded_channel();
        let gate = Arc::new(tokio::sync::Mutex::new(gate));
        self.net.lock().snapshot_gate = Some(gate);
        open
    }

    /// How many snapshots were sent so far.
    pub fn snapshots(&self) -> u64 {
        self.net.lock().snapshots
    }

    pub fn open_gate(&self) {
        if let Some(gate) = self.net.lock().gate.take() {
            gate.notify_waiters();
        }
    }

    /// Drops the next response to a forwarded proposal, after the proposal has taken effect.
    pub fn lose_next_proposed(&self) {
        self.net.lock().lose_proposed = true;
    }

    /// Drops the next leadership transfer request.
    pub fn lose_next_transfer(&self) {
        self.net.lock().lose_transfer = true;
    }

    /// Returns whether the request selected by `lose_next_transfer` has been dropped.
    pub fn has_lost_transfer(&self) -> bool {
        !self.net.lock().lose_transfer
    }

    /// Sets whether requests to a member go unanswered.
    pub fn silence(&self, id: u32, silent: bool) {
        let mut net = self.net.lock();
        if silent {
            net.silent.insert(id)
        } else {
            net.silent.remove(&id)
        };
    }

    /// Makes exactly these members ignore requests for a report.
    pub fn withhold_reports(&self, ids: &[u32]) {
        self.net.lock().without_reports = ids.iter().copied().collect();
    }

    /// How often each member was asked to confirm a leadership.
    pub fn confirm_asked(&self) -> BTreeMap<u32, u64> {
        self.net.lock().confirm_asked.clone()
    }

    /// Returns whether the response selected by `lose_next_proposed` has been dropped.
    pub fn has_lost_proposed(&self) -> bool {
        !self.net.lock().lose_proposed
    }

    pub fn read_index_asked(&self) -> u64 {
        self.net.lock().read_index_asked
    }

    fn reach_consensus(
        &self,
        from: u32,
        to: &PeerTarget,
    ) -> Result<Arc<PeerRequestHandler>, TransportError> {
        if self.net.lock().deaf.contains(&to.node_id) {
            return Err(TransportError::NotSent("deaf".to_owned()));
        }
        self.reach(from, to)
    }

    fn reach_log(
        &self,
        from: u32,
        to: &PeerTarget,
    ) -> Result<Arc<PeerRequestHandler>, TransportError> {
        if self.net.lock().lose_entries {
            return Err(TransportError::NotSent("lost".to_owned()));
        }
        self.reach_consensus(from, to)
    }

    fn address(&self, id: u32) -> String {
        format!("{}-{id}:1", self.hosts)
    }

    fn reach(
        &self,
        from: u32,
        target: &PeerTarget,
    ) -> Result<Arc<PeerRequestHandler>, TransportError> {
        let to = target.node_id;
        if target.address != self.address(to) {
            return Err(TransportError::NotSent("nobody is there".to_owned()));
        }
        let net = self.net.lock();
        if net.cut.contains(&from) || net.cut.contains(&to) {
            return Err(TransportError::NotSent("cut off".to_owned()));
        }
        let member = net.members.get(&to);
        let (_, side) = member.ok_or_else(|| TransportError::Refused("down".to_owned()))?;
        Ok(side.clone())
    }
}

/// Builds a proposal that is refused, but still changes the idempotency table and the audit log.
pub fn proposal(number: u128) -> Proposal {
    Proposal {
        caller: Caller::Custodian,
        request: RequestId(Uuid::from_u128(number)),
        request_digest: [7; 32],
        seen_index: None,
        command: Command::RecordShare(RecordShare {
            ceremony: CeremonyId(Uuid::from_u128(number)),
            collector: MemberId(1),
            epoch: 1,
            index: 1,
            replaces: None,
            signature: None,
            renewal: None,
        }),
        proof: None,
        source: None,
        reason: None,
        client_request: None,
    }
}

/// Runs a test on a new runtime whose clock is paused.
pub fn in_virtual_time<T>(test: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().start_paused(true).build().unwrap().block_on(test)
}

/// Runs a test in virtual time under a mutant.
#[cfg(debug_assertions)]
pub fn under<T>(mutant: conclave_core::mutants::Mutant, test: impl Future<Output = T>) -> T {
    conclave_core::mutants::with(mutant, || in_virtual_time(test))
}

/// Returns why a member is excluded from Raft, if it is: a fatal error, or a suspected rollback of its data.
pub async fn is_kept_out(member: &TestMember) -> Option<String> {
    let report = member.node.report(None, Duration::ZERO).await;
    let waits = report.alarms.into_iter().find(|alarm| alarm.kind == AlarmKind::OldData);
    assert!(waits.is_none() || report.audit.is_none(), "its files of audit records are as old");
    member.fatal.reason().or(waits.map(|alarm| alarm.text))
}

/// Like `is_kept_out`, but waits up to a minute for the member to be excluded.
pub async fn kept_out(member: &TestMember) -> Option<String> {
    for _ in 0..600 {
        let why = is_kept_out(member).await;
        if why.is_some() {
            return why;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    None
}

pub async fn propose(node: &RaftNode, number: u128) -> Result<Applied, ProposeError> {
    node.propose(proposal(number), PATIENCE).await
}

pub async fn barrier(node: &RaftNode) -> u64 {
    node.read_barrier(PATIENCE).await.unwrap().index
}

/// The digests of all members after the same index.
pub async fn digests(members: &[TestMember]) -> Vec<String> {
    let mut index = 0;
    for member in members {
        index = index.max(barrier(&member.node).await);
    }
    let mut digests = Vec::new();
    for member in members {
        let report = member.node.report(Some(index), PATIENCE).await;
        digests.push(report.state_digest.expect("reached and kept"));
    }
    digests
}

struct InProcessTransport {
    world: RaftTestCluster,
    from: u32,
    node: RaftNode,
}

impl InProcessTransport {
    async fn header(&self) -> Result<PeerHeader, TransportError> {
        let own = self.world.net.lock().members.get(&self.from).map(|(own, _)| own.clone());
        let mut header = own.ok_or_else(|| TransportError::NotSent("stopped".to_owned()))?;
        header.cluster_id = self.node.report(None, Duration::ZERO).await.cluster_id;
        header.incarnation = self.node.incarnation();
        Ok(header)
    }
}

impl PeerTransport for InProcessTransport {
    fn call(
        &self,
        to: PeerTarget,
        request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerResponse, TransportError>> {
        let local = InProcessTransport {
            world: self.world.clone(),
            from: self.from,
            node: self.node.clone(),
        };
        Box::pin(async move {
            let side = match &request {
                PeerRequest::Append(_) => local.world.reach_log(local.from, &to)?,
                PeerRequest::Vote(_) | PeerRequest::PreVote(_) => {
                    local.world.reach_consensus(local.from, &to)?
                }
                _ => local.world.reach(local.from, &to)?,
            };
            let header = local.header().await?;
            if local.world.net.lock().notes(&request, to.node_id) {
                let silence = tokio::time::timeout(timeout, std::future::pending::<()>());
                silence.await.map_err(|_| TransportError::Lost("silence".to_owned()))?;
            }
            let gate = {
                let mut net = local.world.net.lock();
                let asks = matches!(request, PeerRequest::ReadIndex(_));
                net.read_index_asked += u64::from(asks);
                net.gate.clone().filter(|_| asks)
            };
            let is_pre_vote = matches!(request, PeerRequest::PreVote(_));
            if is_pre_vote && local.world.net.lock().false_pre_vote_terms {
                let vote = conclave_raft::adapter::types::Vote::new(u64::MAX, 0);
                return Ok(PeerResponse::Vote(openraft::raft::VoteResponse::new(
                    vote, None, false,
                )));
            }
            let asked = side.call(header, request);
            let mut answer = tokio::time::timeout(timeout, asked)
                .await
                .map_err(|_| TransportError::Lost("late".to_owned()))?
                .map_err(|why| TransportError::Lost(why.to_string()))?;
            if let PeerResponse::Hello(hello) = &mut answer
                && local.world.net.lock().slanderer == Some(to.node_id)
            {
                hello.seen = Some(ObservedPeerProgress {
                    incarnation: u64::MAX,
                    ..ObservedPeerProgress::default()
                });
            }
            if matches!(answer, PeerResponse::Proposed(_))
                && std::mem::take(&mut local.world.net.lock().lose_proposed)
            {
                return Err(TransportError::Lost("the answer".to_owned()));
            }
            if let Some(gate) = gate {
                gate.notified().await;
            }
            // The request was delivered, so a peer that is unreachable by now may still have executed it.
            let is_back = local.world.reach(local.from, &to);
            is_back.map_err(|why| TransportError::Lost(why.to_string()))?;
            let ahead_ms = local.world.net.lock().ahead_ms;
            Ok(match answer {
                PeerResponse::ReadIndex(barrier) => {
                    let time = EntryTime::at(barrier.time.unscaled_ms + ahead_ms);
                    PeerResponse::ReadIndex(Barrier { time, ..barrier })
                }
                other => other,
            })
        })
    }

    fn append(
        &self,
        to: PeerTarget,
        requests: BoxStream<'static, Vec<u8>>,
        _idle: Duration,
    ) -> BoxFuture<'static, Result<AppendResponseStream, TransportError>> {
        // Like gRPC, end the stream with an error for the caller when a message is too large.
        let (refused, refusal) = futures::channel::oneshot::channel();
        let mut refused = Some(refused);
        let requests = requests
            .scan((), move |(), bytes| {
                let fits = bytes.len() <= MAX_FRAME_BYTES;
                if !fits && let Some(refused) = refused.take() {
                    let _ = refused.send(());
                }
                std::future::ready(fits.then_some(bytes))
            })
            .boxed();
        let local = InProcessTransport {
            world: self.world.clone(),
            from: self.from,
            node: self.node.clone(),
        };
        Box::pin(async move {
            let side = local.world.reach_log(local.from, &to)?;
            let header = local.header().await?;
            let answers = side
                .append(header, requests)
                .map_err(|why| TransportError::NotSent(why.to_string()))?;
            let answers = answers.map(move |answer| {
                local.world.reach_log(local.from, &to)?;
                answer.map_err(|why| TransportError::Lost(why.to_string()))
            });
            let refusal = futures::stream::once(refusal).filter_map(|refused| {
                let error = TransportError::Lost("message length too large".to_owned());
                std::future::ready(refused.is_ok().then_some(Err(error)))
            });
            Ok(answers.chain(refusal).boxed())
        })
    }

    fn snapshot(
        &self,
        to: PeerTarget,
        head: SnapshotHeaderFrame,
        file: SnapshotFile,
        _idle: Duration,
    ) -> BoxFuture<'static, Result<InstallSnapshotResponse, TransportError>> {
        let local = InProcessTransport {
            world: self.world.clone(),
            from: self.from,
            node: self.node.clone(),
        };
        Box::pin(async move {
            let side = local.world.reach_consensus(local.from, &to)?;
            let header = local.header().await?;
            let mut chunks = Vec::new();
            let mut offset = 0;
            loop {
                let chunk = file.read_chunk(offset, 1_000).unwrap();
                if chunk.is_empty() {
                    break;
                }
                offset += chunk.len() as u64;
                chunks.push(chunk);
            }
            let sent = SentSnapshot {
                from: header.clone(),
                to: to.node_id,
                head: head.clone(),
                chunks: chunks.clone(),
            };
            let gate = {
                let mut net = local.world.net.lock();
                net.snapshots += 1;
                net.sent_snapshot = Some(sent);
                net.snapshot_gate.clone()
            };
            if let Some(gate) = gate
                && gate.lock().await.recv().await == Some(false)
            {
                return Err(TransportError::Lost("the gate".to_owned()));
            }
            let chunks: Vec<_> = chunks.into_iter().map(Ok).collect();
            side.snapshot(header, head, futures::stream::iter(chunks).boxed())
                .await
                .map_err(|why| TransportError::Lost(why.to_string()))
        })
    }
}

pub struct NoopNodeHooks;

impl ApplyObserver for NoopNodeHooks {
    fn applied(&self, _: &dyn RecordsRead, _: u64, _: &[TouchedRecordKey]) {}
    fn installed(&self, _: &dyn RecordsRead, _: u64) {}
}

impl PeerSealHandler for NoopNodeHooks {
    fn answer(&self, _: MemberIncarnation, message: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        Box::pin(std::future::ready(message))
    }
    fn is_sealed(&self) -> bool {
        true
    }
    fn prove(&self, proposal: Proposal) -> BoxFuture<'_, Option<Proposal>> {
        Box::pin(std::future::ready(Some(proposal)))
    }
    fn refuses(&self, _: u32, _: &[u8; 32]) -> bool {
        false
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopped_member_is_dropped() {
    let world = RaftTestCluster::new(1);
    let (member, alarms) = world.open(1, 111, 1, SimDisk::default(), None).await.unwrap();
    // The test transport keeps its node alive, so give it another one. A single member sends nothing.
    let (other, _) = world.open(2, 222, 2, SimDisk::default(), None).await.unwrap();
    member.node.run(Arc::new(InProcessTransport { world, from: 1, node: other.node }));
    barrier(&member.node).await;
    member.node.shutdown().await.unwrap();
    assert!(alarms.strong_count() > 0);
    drop(member);
    let dropped = async {
        while alarms.strong_count() > 0 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), dropped).await.expect("a part is still held");
}
