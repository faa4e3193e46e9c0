//! Authorizes and handles requests from other members.

use crate::adapter::codec;
use crate::adapter::types::{AppendRequest, AppendResponse, SeededRuntime, Vote, last_of};
use crate::apply::{Raft, SnapshotData};
use crate::node::RaftNodeState;
use crate::read::read_index::VoterConfirmation;
use crate::replication::log_store::{is_plausible_term, stored_vote};
use crate::transport::messages::{
    HelloResponse, InstallSnapshotResponse, PROTOCOL, PeerHeader, PeerIntroduction, PeerRequest,
    PeerResponse, ProposalOutcome, SnapshotHead,
};
use crate::transport::{PeerCertIdentity, PeerHandler, PeerRejection};
use conclave_core::ids::MemberId;
use conclave_core::machine::command::Command;
use conclave_core::machine::entry::{Caller, Proposal};
use conclave_core::membership::token_hash;
use conclave_core::ports::replica::{BoxFuture, Member, MemberIncarnation};
use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::storage::Snapshot;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;

/// Timeout for a proposal forwarded to this member. The forwarding member enforces its own deadline.
const FORWARDED_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time that a status report request waits for the requested index to be applied.
const MAX_REPORT_WAIT: Duration = Duration::from_secs(60);

/// Maximum responses per append stream that may be queued for sending.
const MAX_QUEUED_RESPONSES: usize = 64;

/// Longest address of a node, in bytes: a DNS name with a port.
const MAX_ADDRESS_BYTES: usize = 300;

/// Error message for requests that arrive before Raft has started or after shutdown has begun.
const STARTING: &str = "the member is starting or stopping";

/// Error message for a snapshot that the other voters do not corroborate.
pub(crate) const UNKNOWN_STATE: &str =
    "other voters have not come to this state, or have another one";

/// Handles the requests that a member receives from its peers.
pub struct PeerRequestHandler(pub crate::RaftNode);

impl PeerHandler for PeerRequestHandler {
    fn refuses(&self, shown: &PeerCertIdentity) -> bool {
        self.0.inner.seams.seal.refuses(shown.node_id, &shown.key_sha256)
    }

    fn call(
        &self,
        from: PeerHeader,
        request: PeerRequest,
    ) -> BoxFuture<'_, Result<PeerResponse, PeerRejection>> {
        Box::pin(async move {
            let inner = &self.0.inner;
            inner.admit(&from, inner.needed_for(&from, &request))?;
            inner.answer(from, request).await
        })
    }

    fn append(
        &self,
        from: PeerHeader,
        requests: BoxStream<'static, Vec<u8>>,
    ) -> Result<BoxStream<'static, Result<Vec<u8>, PeerRejection>>, PeerRejection> {
        let inner = &self.0.inner;
        inner.admit(&from, PeerAuthLevel::Node)?;
        let raft = inner.consensus().ok_or_else(|| PeerRejection(STARTING.to_owned()))?;
        let (answered, answers) = mpsc::channel(MAX_QUEUED_RESPONSES);
        let (this, sender) = (inner.clone(), from.member);
        inner.append_streams.fetch_add(1, Ordering::Relaxed);
        inner.leader_start.store(from.incarnation, Ordering::Relaxed);
        let from = Arc::new(from);
        let answering = answer_appends(inner.clone(), raft.clone(), from, requests, answered);
        let work = async move {
            answering.await;
            // Heartbeats use short-lived streams besides the one for entries, so act only when the last closes.
            if this.append_streams.fetch_sub(1, Ordering::Relaxed) == 1 {
                this.on_append_streams_closed(sender).await;
            }
        };
        // openraft takes its random numbers from the seed of the calling task.
        tokio::spawn(SeededRuntime::scope(inner.next_seed(), work));
        Ok(ReceiverStream::new(answers).boxed())
    }

    fn snapshot(
        &self,
        from: PeerHeader,
        head: SnapshotHead,
        mut chunks: BoxStream<'static, Result<Vec<u8>, PeerRejection>>,
    ) -> BoxFuture<'_, Result<InstallSnapshotResponse, PeerRejection>> {
        Box::pin(async move {
            let inner = &self.0.inner;
            inner.admit(&from, PeerAuthLevel::Node)?;
            let failed = |error: &dyn std::fmt::Display| PeerRejection(error.to_string());
            let Some(raft) = inner.consensus() else {
                let taken = inner.take_state(from.node_id, &head, chunks).await;
                return Err(taken.map_or_else(|error| failed(&error), |()| failed(&STARTING)));
            };
            inner.check_sender_vote(&from, &head.vote, true)?;
            let given = stored_vote(&inner.log).map_err(|e| failed(&e))?;
            if let Some(newer) = given.filter(|given| head.vote < *given) {
                // Reject a stale leader now; openraft would do so only after the whole snapshot was processed.
                return Ok(InstallSnapshotResponse { vote: newer });
            }
            let receiver = inner.machine.snapshots().receive().map_err(|e| failed(&e))?;
            while let Some(chunk) = chunks.next().await {
                if inner.disk_full.load(Ordering::Relaxed) {
                    return Err(PeerRejection("the disk is full".to_owned()));
                }
                receiver.write(chunk?).await.map_err(|e| failed(&e))?;
            }
            let arrived = receiver.finish().await.map_err(|e| failed(&e))?;
            if arrived.meta != head.meta {
                return Err(PeerRejection(
                    "the snapshot is not the one it was said to be".to_owned(),
                ));
            }
            if !inner.is_known(&arrived, from.node_id).await {
                inner.suspects(from.node_id, "has sent a state that is not that of the cluster");
                return Err(PeerRejection(UNKNOWN_STATE.to_owned()));
            }
            inner.committed().check_last(&head.vote, head.meta.last_log_id)?;
            let index = head.meta.last_log_id.map(|id| id.index);
            let snapshot = Snapshot { meta: head.meta, snapshot: SnapshotData::New(arrived.state) };
            inner.mark_snapshot_unconfirmed(from.node_id, index).await.map_err(|e| failed(&e))?;
            raft.install_full_snapshot(head.vote, snapshot).await.map_err(|e| failed(&e))
        })
    }
}

/// The level of authorization that a peer needs for a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerAuthLevel {
    /// Any peer whose certificate names a node of this cluster.
    Stranger,
    /// A known node, under any member id. While this member has no leader, any node that presents the cluster id also
    /// qualifies, because the local membership may be too old to include the leader. Raft itself decides whether the
    /// caller is the leader.
    Node,
    /// A current member of the cluster, identified by its member id.
    Member,
}

impl RaftNodeState {
    /// Returns whether this member is the leader or has an open append stream from a leader.
    pub(crate) fn is_led(&self) -> bool {
        let leads = self.leader().is_some_and(|(leader, _)| leader == self.member_id().0);
        leads || self.append_streams.load(Ordering::Relaxed) > 0
    }

    /// Returns whether the node id is in the membership or is expected to join. Only until there is a membership does
    /// the configuration count, since it may list nodes of the cluster that this one was restored from.
    fn knows_node(&self, node_id: u32) -> bool {
        self.members().iter().any(|member| member.node_id == node_id)
            || self.wishes().expects(node_id)
    }

    /// Returns the authorization level that a request needs. A node certificate is enough for `Hello` and, between the
    /// initial members during bootstrap, for `Report`.
    fn needed_for(&self, from: &PeerHeader, request: &PeerRequest) -> PeerAuthLevel {
        match request {
            PeerRequest::Hello(_) => PeerAuthLevel::Stranger,
            PeerRequest::Report(..) => {
                let forming = from.cluster_id.is_none() || self.cluster_id.load().is_none();
                if forming && self.knows_node(from.node_id) {
                    PeerAuthLevel::Stranger
                } else {
                    PeerAuthLevel::Node
                }
            }
            PeerRequest::Append(_)
            | PeerRequest::Vote(_)
            | PeerRequest::PreVote(_)
            | PeerRequest::TransferLeader(_) => PeerAuthLevel::Node,
            _ => PeerAuthLevel::Member,
        }
    }

    /// Checks the header's protocol version, cluster and addressee, and that the caller has the `needed` level.
    fn admit(&self, from: &PeerHeader, needed: PeerAuthLevel) -> Result<(), PeerRejection> {
        let refuse = |why: String| Err(PeerRejection(why));
        if from.protocol != PROTOCOL {
            return refuse(format!("protocol {} is not spoken here", from.protocol));
        }
        if from.cluster_name != self.config.cluster_name {
            return refuse(format!("this is cluster {:?}", self.config.cluster_name));
        }
        if from.to.is_some_and(|to| to != self.member_id().0) {
            return refuse(format!("this is member {}", self.member_id()));
        }
        if needed == PeerAuthLevel::Stranger {
            return Ok(());
        }
        if from.cluster_id.is_none()
            || from.cluster_id != self.cluster_id.load().as_deref().copied()
        {
            return refuse("the caller does not belong to this cluster".to_owned());
        }
        if self.is_outdated(from) {
            return refuse("a newer start of this member was seen".to_owned());
        }
        let is_heard =
            || needed == PeerAuthLevel::Node && (self.knows_node(from.node_id) || !self.is_led());
        if !self.is_member(from) && !is_heard() {
            return refuse(format!("member {:016x} is not in the cluster", from.member));
        }
        Ok(())
    }

    /// Returns whether the caller is in the membership or, during bootstrap, has introduced itself with this id.
    fn is_member(&self, from: &PeerHeader) -> bool {
        let Ok(stored) = self.membership() else {
            return false;
        };
        let membership = stored.membership();
        match membership.get_node(&from.member) {
            Some(node) => node.node_id == from.node_id,
            None => {
                let introduced = self.introduced.lock();
                membership.nodes().next().is_none()
                    && introduced.get(&from.node_id) == Some(&from.member)
            }
        }
    }

    /// Returns whether a newer incarnation of the calling member has been seen.
    fn is_outdated(&self, from: &PeerHeader) -> bool {
        let seen = self.witness.of(from.member);
        seen.is_some_and(|seen| seen.outdates(from.incarnation, from.start))
    }

    /// Records a node's member id for use until there is a membership. Its latest introduction wins.
    pub(crate) fn introduce_first(&self, node_id: u32, member: u64) -> Result<(), PeerRejection> {
        let mut introduced = self.introduced.lock();
        if introduced.iter().any(|(node, other)| *other == member && *node != node_id) {
            return Err(PeerRejection(format!(
                "member {member:016x} has come as another node; a data directory was copied"
            )));
        }
        if let Some(before) = introduced.insert(node_id, member).filter(|before| *before != member)
        {
            self.witness.forget(before);
        }
        Ok(())
    }

    async fn answer(
        self: &Arc<Self>,
        from: PeerHeader,
        request: PeerRequest,
    ) -> Result<PeerResponse, PeerRejection> {
        let failed = |error: &dyn std::fmt::Display| PeerRejection(error.to_string());
        match request {
            PeerRequest::Hello(introduction) => self.hello(from, introduction).await,
            PeerRequest::Report(at_index, wait_ms) => {
                let wait = Duration::from_millis(wait_ms).min(MAX_REPORT_WAIT);
                let report = self.report(at_index, wait).await;
                Ok(PeerResponse::Report(Box::new(report)))
            }
            PeerRequest::Seal(message) => {
                let from =
                    MemberIncarnation { member: MemberId(from.member), start: from.incarnation };
                Ok(PeerResponse::Seal(self.seams.seal.answer(from, message).await))
            }
            PeerRequest::Changes(from) => {
                let read = self.read_changes(from).await;
                read.map(PeerResponse::Changes).map_err(|error| failed(&error))
            }
            PeerRequest::ReadIndex(newest) => {
                self.commit_news.is_wanted();
                let word = VoterConfirmation { voter: from.member, newest };
                Ok(match self.read_index_here(Some(word)).await {
                    Some(barrier) => PeerResponse::ReadIndex(barrier),
                    None => PeerResponse::NotNow("this member does not lead".to_owned()),
                })
            }
            PeerRequest::Confirm(leadership) if leadership.leader != from.member => {
                Err(PeerRejection("a member asks for its own leadership only".to_owned()))
            }
            PeerRequest::Confirm(_) if self.consensus().is_none() => {
                Ok(PeerResponse::NotNow(STARTING.to_owned()))
            }
            PeerRequest::Confirm(leadership) => {
                Ok(PeerResponse::Confirmed(self.confirms(leadership)))
            }
            PeerRequest::Propose(proposal) if !may_be_forwarded(&proposal) => {
                Err(PeerRejection("only the leader itself proposes this".to_owned()))
            }
            PeerRequest::Propose(proposal) => {
                self.commit_news.is_wanted();
                let deadline = Instant::now() + FORWARDED_TIMEOUT;
                let proposed = match self.leader() {
                    Some((leader, _)) if leader == self.member_id().0 => {
                        self.propose_here(*proposal, deadline).await
                    }
                    _ => ProposalOutcome::NotEntered,
                };
                Ok(PeerResponse::Proposed(proposed))
            }
            PeerRequest::SendState => {
                // Send one snapshot at a time: each needs a copy of the state on disk.
                let Ok(turn) = self.sends_state.clone().try_lock_owned() else {
                    return Ok(PeerResponse::NotNow("this member is sending its state".to_owned()));
                };
                let this = self.clone();
                tokio::spawn(async move {
                    let _turn = turn;
                    if let Err(error) = this.send_state(&from).await {
                        tracing::info!(node = from.node_id, %error, "the state did not arrive");
                    }
                });
                Ok(PeerResponse::Confirmed(true))
            }
            PeerRequest::Append(_)
            | PeerRequest::Vote(_)
            | PeerRequest::PreVote(_)
            | PeerRequest::TransferLeader(_) => {
                let Some(raft) = self.consensus() else {
                    return Ok(PeerResponse::NotNow(STARTING.to_owned()));
                };
                self.check_request_vote(&from, &request)?;
                let answer = async {
                    match request {
                        PeerRequest::Append(append) => self.append_once(raft, &from, append).await,
                        _ => consensus(raft, request).await.map_err(|error| failed(&error)),
                    }
                };
                tokio::select! {
                    biased;
                    () = self.stops() => Ok(PeerResponse::NotNow(STARTING.to_owned())),
                    answer = answer => answer,
                }
            }
        }
    }

    /// Validates an append request, and returns the part of it that may be passed to Raft now.
    async fn check_append(
        &self,
        raft: &Raft,
        from: &PeerHeader,
        append: AppendRequest,
    ) -> Result<AppendRequest, PeerRejection> {
        self.committed().check_entries(&append)?;
        let committed = append.leader_commit.map_or(0, |id| id.index);
        self.heard_commit.store(committed, Ordering::Relaxed);
        if !self.timestamps_are_past(&append.entries).await {
            return Err(self.refuse_time(from));
        }
        self.validate_membership_changes(raft, from.node_id, append).await
    }

    /// Handles a non-streaming append request.
    async fn append_once(
        &self,
        raft: &Raft,
        from: &PeerHeader,
        append: AppendRequest,
    ) -> Result<PeerResponse, PeerRejection> {
        let asked = last_of(&append);
        let append = self.check_append(raft, from, append).await?;
        let taken = last_of(&append);
        let answer = raft.append_entries(append).await;
        Ok(PeerResponse::Append(
            match answer.map_err(|error| PeerRejection(error.to_string()))? {
                AppendResponse::Success if taken != asked => AppendResponse::PartialSuccess(taken),
                answer => answer,
            },
        ))
    }

    async fn hello(
        self: &Arc<Self>,
        from: PeerHeader,
        introduction: PeerIntroduction,
    ) -> Result<PeerResponse, PeerRejection> {
        let PeerIntroduction { member, knowledge, secret, anew } = introduction;
        if member.member != from.member || member.node_id != from.node_id {
            return Err(PeerRejection("the introduction is of another member".to_owned()));
        }
        let failed = |error: std::io::Error| PeerRejection(error.to_string());
        let membership = self.membership().map_err(failed)?;
        let known = membership.membership().get_node(&from.member);
        let has_members = membership.membership().nodes().next().is_some();
        let id = from.node_id;
        let own = self.cluster_id.load().as_deref().copied();
        let is_of_this_cluster = own.is_some() && from.cluster_id == own;
        if !self.knows_node(id) && !is_of_this_cluster {
            return Err(PeerRejection(format!(
                "node {id} is not among the members. A new node needs a join token that was not used: conclave operator \
                 members add {id} --token-out FILE; then restart it"
            )));
        }
        if member.peer.len().max(member.api.len()) > MAX_ADDRESS_BYTES {
            return Err(PeerRejection("an address is too long".to_owned()));
        }
        if is_of_this_cluster {
            self.meets(&member);
        }
        if has_members && known.is_none() {
            self.applicants.heard(&member, secret.map(|secret| token_hash(&secret.0)));
        }
        // A node may use only its own member id, or it could make peers reject another member's restart.
        if known.is_some_and(|known| known.node_id != id) {
            return Err(PeerRejection(format!("member {:016x} is not node {id}", from.member)));
        }
        if let (Some(_), Some(anew)) = (known, anew) {
            self.applicants.heard(&Member { member: anew, ..member }, None);
        }
        if !has_members {
            self.introduce_first(id, from.member)?;
        }
        let seen = self.witness.of(from.member);
        // Respond to a rolled-back member, but do not record its stale incarnation and vote.
        if !self.is_outdated(&from) && (known.is_some() || !has_members) {
            let start = (from.incarnation, from.start);
            self.witness
                .saw_introduction(from.member, start, knowledge.vote_only())
                .await
                .map_err(failed)?;
            // A running leader also sends `Hello`; only a higher incarnation means that it restarted.
            let is_new = from.incarnation > self.leader_start.load(Ordering::Relaxed);
            if is_new && self.leader().is_some_and(|(leader, _)| leader == from.member) {
                let (this, gone) = (self.clone(), from.member);
                tokio::spawn(async move { this.succeed(gone).await });
            }
        }
        Ok(PeerResponse::Hello(Box::new(HelloResponse {
            member: self.config.member.clone(),
            cluster_id: self.cluster_id.load().as_deref().copied(),
            has_members,
            knows_caller: known.is_some(),
            seen,
            members: self.raft.get().map(|_| self.members()),
        })))
    }
}

/// Returns whether a follower may forward this proposal. Internal commands are reserved for the leader, except those
/// that need unsealed keys or information that only one member has.
fn may_be_forwarded(proposal: &Proposal) -> bool {
    let is_of_one_member = matches!(
        proposal.command,
        Command::ScheduledRotation(_)
            | Command::ReadmitMember(_)
            | Command::CountUses(_)
            | Command::ReserveUses(_)
            | Command::RotateAtLimit(_)
            | Command::NoteBackup(_)
            | Command::NoteDeliveries(_)
            | Command::TellAlarms(_)
    );
    proposal.caller != Caller::Cluster || is_of_one_member
}

impl RaftNodeState {
    /// Flags a leader whose timestamps are in the future as suspect, and returns the error for its request.
    fn refuse_time(&self, from: &PeerHeader) -> PeerRejection {
        let why = "leads, but its time is ahead of the clocks of most nodes";
        self.suspects(from.node_id, why);
        PeerRejection("the time of the leader has not come".to_owned())
    }

    /// Checks that a Raft request carries a valid vote for the sender itself, not for another member.
    fn check_request_vote(
        &self,
        from: &PeerHeader,
        request: &PeerRequest,
    ) -> Result<(), PeerRejection> {
        let (vote, leads) = match request {
            PeerRequest::Append(request) => (&request.vote, true),
            PeerRequest::Vote(request) | PeerRequest::PreVote(request) => (&request.vote, false),
            PeerRequest::TransferLeader(request) => (request.from_leader(), true),
            _ => return Ok(()),
        };
        self.check_sender_vote(from, vote, leads)
    }

    /// Checks that `vote` names the sender, has a plausible term, and is committed exactly if the sender `leads`.
    fn check_sender_vote(
        &self,
        from: &PeerHeader,
        vote: &Vote,
        leads: bool,
    ) -> Result<(), PeerRejection> {
        if vote.committed != leads {
            return Err(PeerRejection("leaders append, and candidates ask for votes".to_owned()));
        }
        if vote.leader_id.voted_for != from.member {
            return Err(PeerRejection("the message carries the vote of another member".to_owned()));
        }
        let own = self.server(|now| now.vote.leader_id.term).unwrap_or_default();
        if !is_plausible_term(own, vote) {
            return Err(PeerRejection("there was no such term".to_owned()));
        }
        Ok(())
    }
}

/// Passes append requests to Raft until one is invalid, the leader closes the stream, this member stops, or the
/// response receiver is dropped. The leader then opens a new stream.
async fn answer_appends(
    inner: Arc<RaftNodeState>,
    raft: Raft,
    from: Arc<PeerHeader>,
    requests: BoxStream<'static, Vec<u8>>,
    answered: mpsc::Sender<Result<Vec<u8>, PeerRejection>>,
) {
    let (stopping, consensus) = (inner.clone(), raft.clone());
    let requests = requests.map(|bytes| codec::decode::<AppendRequest>(&bytes)).scan(
        (),
        move |(), request| {
            let is_believed = |request: &AppendRequest| {
                !inner.is_stopping() && inner.check_sender_vote(&from, &request.vote, true).is_ok()
            };
            let known = request.inspect_err(|error| {
                inner.suspects(
                    from.node_id,
                    format_args!("sends what the node cannot read: {error}"),
                );
            });
            let own = known.ok().filter(is_believed);
            let (inner, from, raft) = (inner.clone(), from.clone(), consensus.clone());
            async move { inner.check_append(&raft, &from, own?).await.ok() }
        },
    );
    let stops = async move { stopping.stops().await };
    let mut answers = std::pin::pin!(raft.stream_append(requests).take_until(stops));
    while let Some(answer) = answers.next().await {
        let answer = match answer {
            Ok(answer) => Ok(codec::encode(&answer)),
            Err(fatal) => Err(PeerRejection(fatal.to_string())),
        };
        if answered.send(answer).await.is_err() {
            return;
        }
    }
}

/// Passes a vote, pre-vote or leadership transfer request to openraft.
async fn consensus(raft: &Raft, request: PeerRequest) -> Result<PeerResponse, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    match request {
        PeerRequest::Vote(request) => {
            raft.vote(request).await.map(PeerResponse::Vote).map_err(|e| text(&e))
        }
        PeerRequest::PreVote(request) => {
            raft.pre_vote(request).await.map(PeerResponse::Vote).map_err(|e| text(&e))
        }
        PeerRequest::TransferLeader(request) => raft
            .handle_transfer_leader(request)
            .await
            .map(PeerResponse::TransferLeader)
            .map_err(|e| text(&e)),
        other => Err(format!("not a message of consensus: {other:?}")),
    }
}
