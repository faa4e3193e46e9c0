//! Status reports of this member and its peers, and the [`Replica`] implementation that the API layer uses.

use crate::RaftNode;
use crate::apply::{AppliedStateReader, read_applied};
use crate::node::RaftNodeState;
use crate::replication::log_store;
use crate::transport::messages::{PeerRequest, PeerResponse};
use crate::transport::{PeerTarget, target_of};
use conclave_core::ids::MemberId;
use conclave_core::machine::entry::{EntryTime, Proposal};
use conclave_core::machine::outcome::Applied;
use conclave_core::ports::replica::{
    Barrier, BoxFuture, EncodedLogEntry, Member, NodeReport, NodeRole, ProposeError, Replica,
    StateRead, StateSnapshotFile, Unavailable,
};
use conclave_storage::SnapshotFile;
use futures::future::join_all;
use openraft::ServerState;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Timeout for a peer's status report, on top of any time spent waiting for a log index.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

impl RaftNodeState {
    /// Builds this member's status report, waiting up to `timeout` for `at_index` to be applied.
    pub(crate) async fn report(&self, at_index: Option<u64>, timeout: Duration) -> NodeReport {
        if let Some(index) = at_index {
            // On timeout the report simply has no state digest.
            let _ = tokio::time::timeout(timeout, self.wait_applied(index)).await;
        }
        let applied = *self.applied.borrow();
        let asked = at_index.or(applied);
        let metrics = self.metrics();
        let last_log = self.log.last_index().or_else(|| self.log.purged_index());
        let role = match metrics.as_ref().map(|metrics| metrics.state) {
            Some(ServerState::Leader) => NodeRole::Leader,
            Some(ServerState::Follower) => NodeRole::Follower,
            Some(ServerState::Learner) => NodeRole::Learner,
            _ => NodeRole::Candidate,
        };
        NodeReport {
            cluster_id: self.cluster_id.load().as_deref().copied(),
            role,
            leader: self.leader().map(|(_, node)| node.node_id),
            term: metrics.as_ref().map_or(0, |metrics| metrics.current_term),
            sealed: self.seams.seal.is_sealed(),
            version: self.config.version.clone(),
            last_log_index: last_log.unwrap_or(0),
            commit_index: metrics
                .and_then(|metrics| metrics.local_committed)
                .map_or(0, |id| id.index)
                .max(applied.unwrap_or(0)),
            applied_index: asked.unwrap_or(0),
            state_digest: asked
                .filter(|index| Some(*index) <= applied)
                .and_then(|index| self.digests.at(index))
                .map(|digest| digest.to_string()),
            wall_ms: self.seams.clock.wall_ms(),
            alarms: self.seams.alarms.list(),
            feature_level: Some(self.config.feature_level),
            certificate_over_ms: Some(self.seams.certificate_over_ms.load(Ordering::Relaxed))
                .filter(|over_ms| *over_ms > 0),
            time: Some(self.known_time()),
            // Omit until Raft has started: the audit files may be an old copy that contradicts the newest anchor.
            audit: self.consensus().map(|_| self.seams.audit.ends()),
        }
    }

    /// The members, ascending by node id.
    pub(crate) fn members(&self) -> Vec<Member> {
        let stored = self.membership().unwrap_or_default();
        let membership = stored.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let mut members: Vec<Member> = membership
            .nodes()
            .map(|(id, node)| Member { voter: voters.contains(id), ..node.clone() })
            .collect();
        if members.is_empty() {
            members = self.configured_members();
        }
        members.sort_by_key(|member| member.node_id);
        members
    }

    /// Returns the configured initial members, for use before there is a membership. Peers get member id 0.
    fn configured_members(&self) -> Vec<Member> {
        let own = &self.config.member;
        let configured = self.config.initial_members.iter().map(|initial| {
            if initial.id == own.node_id {
                return Member { voter: true, ..own.clone() };
            }
            Member {
                node_id: initial.id,
                api: initial.api.clone(),
                peer: initial.peer.clone(),
                voter: true,
                ..Member::default()
            }
        });
        configured.collect()
    }

    pub(crate) async fn report_of(
        &self,
        member: &Member,
        at_index: Option<u64>,
        timeout: Duration,
    ) -> Result<NodeReport, Unavailable> {
        if member.member == self.member_id().0 {
            return Ok(self.report(at_index, timeout).await);
        }
        let wait = if at_index.is_some() { timeout } else { timeout.min(REPORT_TIMEOUT) };
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let request = PeerRequest::Report(at_index, wait_ms);
        match self.ask(member, request, wait + REPORT_TIMEOUT).await? {
            PeerResponse::Report(report) => Ok(*report),
            other => Err(Unavailable::Unreachable(format!("{other:?}"))),
        }
    }

    pub(crate) async fn ask(
        &self,
        member: &Member,
        request: PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, Unavailable> {
        let transport = self.transport().ok_or(Unavailable::Stopping)?;
        let known = Some(member.member).filter(|id| *id != 0);
        let to = PeerTarget { member: known, ..target_of(member.member, member) };
        let asked = transport.call(to, request, timeout);
        asked.await.map_err(|error| Unavailable::Unreachable(error.to_string()))
    }
}

impl RaftNode {
    /// Runs `work` on the Raft runtime, which owns the peer connections.
    async fn on_raft_runtime<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, Unavailable>> + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.inner.runtime.spawn(work).await.unwrap_or(Err(Unavailable::Stopping))
    }
}

/// A snapshot file of this member's state, with its last applied index.
struct StateSnapshotCopy {
    index: u64,
    file: SnapshotFile,
}

impl StateSnapshotFile for StateSnapshotCopy {
    fn index(&self) -> u64 {
        self.index
    }

    fn length(&self) -> u64 {
        self.file.len()
    }

    fn digest(&self) -> [u8; 32] {
        self.file.digest()
    }

    fn read(&self, offset: u64, max: usize) -> io::Result<Vec<u8>> {
        Ok(self.file.read_chunk(offset, max)?)
    }
}

impl Replica for RaftNode {
    fn propose(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Applied, ProposeError>> {
        // Stay on the caller's thread, so that its proposals are batched and woken together.
        Box::pin(self.inner.propose(proposal, timeout))
    }

    fn read_barrier(&self, timeout: Duration) -> BoxFuture<'_, Result<Barrier, Unavailable>> {
        Box::pin(self.inner.barrier(timeout))
    }

    fn time(&self) -> EntryTime {
        self.inner.time_here()
    }

    fn state(&self) -> Box<dyn StateRead> {
        Box::new(AppliedStateReader(self.inner.applier.newest()))
    }

    fn members(&self) -> Vec<Member> {
        self.inner.members()
    }

    fn applicants(&self, node_id: u32) -> Vec<Member> {
        self.inner.applicants.of(node_id)
    }

    fn member_id(&self) -> MemberId {
        self.inner.member_id()
    }

    fn report(&self, at_index: Option<u64>, timeout: Duration) -> BoxFuture<'_, NodeReport> {
        Box::pin(self.inner.report(at_index, timeout))
    }

    fn report_all(
        &self,
        at_index: Option<u64>,
        timeout: Duration,
    ) -> BoxFuture<'_, Vec<(Member, Result<NodeReport, Unavailable>)>> {
        let inner = self.inner.clone();
        let work = async move {
            let asked = inner.members().into_iter().map(|member| {
                let inner = inner.clone();
                async move {
                    let report = inner.report_of(&member, at_index, timeout).await;
                    (member, report)
                }
            });
            Ok(join_all(asked).await)
        };
        Box::pin(async move { self.on_raft_runtime(work).await.unwrap_or_default() })
    }

    fn copy_state(&self) -> BoxFuture<'_, io::Result<Arc<dyn StateSnapshotFile>>> {
        Box::pin(async {
            let (index, file) = self.inner.machine.snapshots().copy().await?;
            Ok(Arc::new(StateSnapshotCopy { index, file }) as Arc<dyn StateSnapshotFile>)
        })
    }

    fn entries_after(
        &self,
        index: u64,
        max_bytes: usize,
    ) -> BoxFuture<'_, Option<Vec<EncodedLogEntry>>> {
        Box::pin(async move {
            let applied = read_applied(&self.inner.state.read()).ok()?.last?;
            if applied.index <= index {
                return Some(Vec::new());
            }
            // After a snapshot is installed, the log may still end with entries that were never committed.
            let last = log_store::decode_entry(&self.inner.log.entry(applied.index)?).ok()?;
            if last.log_id != applied {
                return None;
            }
            let entries = self.inner.log.read(index + 1..=applied.index, max_bytes).await;
            entries.first().is_some_and(|(first, _)| *first == index + 1).then_some(entries)
        })
    }

    fn send_seal_message(
        &self,
        to: MemberId,
        message: Vec<u8>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Vec<u8>, Unavailable>> {
        let inner = self.inner.clone();
        let work = async move {
            let members = inner.members();
            let member = members.iter().find(|member| member.member == to.0);
            let member =
                member.ok_or_else(|| Unavailable::Unreachable("it is not a member".to_owned()))?;
            match inner.ask(member, PeerRequest::Seal(message), timeout).await? {
                PeerResponse::Seal(answer) => Ok(answer),
                other => Err(Unavailable::Unreachable(format!("{other:?}"))),
            }
        };
        Box::pin(self.on_raft_runtime(work))
    }
}
