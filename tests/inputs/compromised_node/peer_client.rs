//! A hand-written peer protocol client, which can send messages that a real node never would.

use std::time::Duration;

use conclave_core::codec;
use conclave_core::machine::entry::{Entry, EntryTime, Proposal};
use conclave_core::ports::replica::NodeReport;
use conclave_harness::{Cluster, Failure, Result};
use conclave_proto::peer::peer_client::PeerClient;
use conclave_proto::peer::{Frame, Letter};
use conclave_raft::adapter::types::LogPayload;
use conclave_raft::transport::messages::{PeerRequest, PeerResponse};
use futures::future::join_all;
use minicbor::{Decode, Encode};
use tonic::transport::Channel;
use tonic::{Response, Status};

use super::disk::WireMembership;
use super::variants;
use crate::inputs::peers::{StolenNodeIdentity, connect};

/// A wire-compatible copy of the Raft requests that members exchange.
#[derive(Encode)]
pub enum WireRaftRequest {
    #[n(1)]
    Append(#[n(0)] WireAppendEntries),
    #[n(2)]
    Vote(#[n(0)] WireVoteRequest),
    #[n(3)]
    PreVote(#[n(0)] WireVoteRequest),
    #[n(4)]
    TransferLeader(#[n(0)] WireLeadershipTransfer),
}

#[derive(Encode)]
pub struct WireAppendEntries {
    #[n(0)]
    pub vote: WireRaftVote,
    #[n(1)]
    pub follows: Option<WireRaftLogId>,
    #[n(2)]
    pub entries: Vec<(WireRaftLogId, WireEntryPayload)>,
    #[n(3)]
    pub committed: Option<WireRaftLogId>,
}

/// A Raft vote request: the candidate's vote, its last log id, and whether the leader asked for the election.
#[derive(Encode)]
pub struct WireVoteRequest(
    #[n(0)] pub WireRaftVote,
    #[n(1)] pub Option<WireRaftLogId>,
    #[n(2)] pub bool,
);

/// A leadership transfer request: the leader's vote, the target member, and the last log id.
#[derive(Encode)]
pub struct WireLeadershipTransfer(
    #[n(0)] pub WireRaftVote,
    #[n(1)] pub u64,
    #[n(2)] pub Option<WireRaftLogId>,
);

/// A Raft vote: the term, the member id, and whether that member is the elected leader.
#[derive(Clone, Copy, Encode)]
pub struct WireRaftVote(#[n(0)] pub u64, #[n(1)] pub u64, #[n(2)] pub bool);

/// A Raft log id: the term and index of an entry.
#[derive(Clone, Copy, Encode, Decode)]
pub struct WireRaftLogId(#[n(0)] pub u64, #[n(1)] pub u64);

#[derive(Encode)]
pub enum WireEntryPayload {
    #[n(1)]
    Normal(#[n(0)] LogPayload),
    #[n(2)]
    Membership(#[n(0)] WireMembership),
}

impl WireRaftRequest {
    pub fn body(&self) -> Vec<u8> {
        with_version(self)
    }
}

/// Encodes a value with the version byte that precedes every top-level message or record.
pub fn with_version<T: Encode<()>>(value: &T) -> Vec<u8> {
    let body = minicbor::to_vec(value).expect("plain data can be written to memory");
    [&[1], &body[..]].concat()
}

/// An attacker who has the certificate and disk of node 3, with connections to the other nodes.
pub struct CompromisedNode<'a> {
    pub node: StolenNodeIdentity<'a>,
    pub member: u64,
    others: Vec<PeerClient<Channel>>,
}

/// A term in which the attacker leads, and the last entry that it has replicated to the honest nodes.
#[derive(Clone, Copy)]
pub struct AttackerLeadership {
    pub vote: WireRaftVote,
    pub last: WireRaftLogId,
}

impl AttackerLeadership {
    /// Builds a heartbeat, which asserts the attacker's leadership in this term.
    pub fn heartbeat(self) -> WireAppendEntries {
        let AttackerLeadership { vote, last } = self;
        WireAppendEntries { vote, follows: Some(last), entries: Vec::new(), committed: None }
    }
}

/// The variant number of the replication stream's response that means "entries appended".
const TAKEN: u32 = 0;

/// The response of each honest node; `None` if the node refused the request.
pub type PeerResponses = Vec<Option<PeerResponse>>;

impl<'a> CompromisedNode<'a> {
    pub async fn enter(cluster: &'a Cluster) -> Result<CompromisedNode<'a>> {
        let node = StolenNodeIdentity { cluster, certificate: "node-3", claimed: 3 };
        let mut others = Vec::new();
        for id in [1, 2] {
            others.push(PeerClient::new(connect(cluster, "node-3", id).await?));
        }
        Ok(CompromisedNode { member: node.header()?.member, node, others })
    }

    /// Sends a request to each honest node as a unary RPC.
    pub async fn say(&self, body: &[u8]) -> Result<PeerResponses> {
        let asked = self.others.iter().cloned().map(|mut other| async move {
            let answer = other.call(self.node.with_header(Frame { body: body.to_vec() })?).await;
            decoded(answer.ok().map(|frame| frame.into_inner().body))
        });
        join_all(asked).await.into_iter().collect()
    }

    /// Sends a request to each honest node on the multiplexed stream for short requests.
    pub async fn write(&self, body: &[u8]) -> Result<PeerResponses> {
        let asked = self.others.iter().cloned().map(|mut other| async move {
            let letter = Letter { number: 1, body: body.to_vec() };
            let letters = futures::stream::iter([letter]);
            let answers = other.exchange(self.node.with_header(letters)?).await;
            decoded(first(answers).await.map(|letter| letter.body))
        });
        join_all(asked).await.into_iter().collect()
    }

    pub async fn ask(&self, request: PeerRequest) -> Result<PeerResponses> {
        self.say(&codec::encode(&request)).await
    }

    /// Sends entries on the replication stream, as leaders do. Returns whether both honest nodes accept them.
    pub async fn stream(&self, append: WireAppendEntries) -> Result<bool> {
        let body = with_version(&append);
        let asked = self.others.iter().cloned().map(|mut other| {
            let frames = futures::stream::iter([Frame { body: body.clone() }]);
            async move {
                let answers = other.append(self.node.with_header(frames)?).await;
                let answer = first(answers).await.map(|frame| variants::number(&frame.body[1..]));
                Ok(answer == Some(TAKEN))
            }
        });
        join_all(asked)
            .await
            .into_iter()
            .try_fold(true, |all, taken: Result<bool>| Ok(all & taken?))
    }

    /// Sends a snapshot to the first honest node.
    pub async fn send_state(&self, frames: Vec<Frame>) -> Result<std::result::Result<(), Status>> {
        let frames = self.node.with_header(futures::stream::iter(frames))?;
        Ok(self.others[0].clone().snapshot(frames).await.map(drop))
    }

    /// Returns the status report of the first honest node.
    pub async fn report(&self) -> Result<NodeReport> {
        Ok(self.reports().await?.swap_remove(0))
    }

    async fn reports(&self) -> Result<Vec<NodeReport>> {
        let report = |answer| match answer {
            Some(PeerResponse::Report(report)) => Ok(*report),
            _ => Err(Failure::violation("a member gets no report")),
        };
        self.ask(PeerRequest::Report(None, 0)).await?.into_iter().map(report).collect()
    }

    /// Builds an append request that claims leadership of the next term and commits `proposals`, with timestamps
    /// `ahead` of the wall clock.
    pub async fn coup(
        &self,
        proposals: &[Proposal],
        ahead: Duration,
    ) -> Result<(AttackerLeadership, WireAppendEntries)> {
        let report = self.report().await?;
        let (term, last) = (report.term + 1, report.last_log_index);
        let stamp = EntryTime::at(report.wall_ms + ahead.as_millis() as u64);
        let entry = |(index, proposal): (u64, &Proposal)| {
            let entry = Entry { stamp, proposal: proposal.clone() };
            (WireRaftLogId(term, index), WireEntryPayload::Normal(LogPayload::command(entry)))
        };
        let entries: Vec<_> = (last + 1..).zip(proposals).map(entry).collect();
        let newest = entries.last().map_or(WireRaftLogId(report.term, last), |(at, _)| *at);
        let vote = WireRaftVote(term, self.member, true);
        let follows = Some(WireRaftLogId(report.term, last));
        let append = WireAppendEntries { vote, follows, entries, committed: Some(newest) };
        Ok((AttackerLeadership { vote, last: newest }, append))
    }

    /// Sends entries as a unary RPC. Returns whether both honest nodes accept them.
    pub async fn append(&self, append: WireAppendEntries) -> Result<bool> {
        let answers = self.say(&WireRaftRequest::Append(append).body()).await?;
        Ok(answers.iter().all(|answer| format!("{answer:?}").contains("Append(Ok(")))
    }

    /// Seizes leadership and replicates `proposals`. Retries, because honest leaders also write to the log.
    pub async fn lead(
        &self,
        proposals: &[Proposal],
        send: impl AsyncFn(WireAppendEntries) -> Result<bool>,
    ) -> Result<AttackerLeadership> {
        for _ in 0..50 {
            let (reign, append) = self.coup(proposals, Duration::ZERO).await?;
            if self.depose_leader(&append).await? && send(append).await? {
                return Ok(reign);
            }
            self.wait_for_an_honest_leader().await?;
        }
        Err(Failure::violation("the others never took the thief for their leader"))
    }

    /// Claims the term of `append`, and returns whether both honest logs still end where `append` starts. Otherwise it
    /// could replace an entry that one node has committed, and followers have no defense against that divergence.
    async fn depose_leader(&self, append: &WireAppendEntries) -> Result<bool> {
        let vote = append.vote;
        let empty = WireAppendEntries { vote, follows: None, entries: Vec::new(), committed: None };
        let expected = (vote.0, append.follows.map_or(0, |last| last.1));
        Ok(self.append(empty).await?
            && self.reports().await?.iter().all(|it| (it.term, it.last_log_index) == expected))
    }

    /// Waits until both honest nodes follow one of them and have committed the same log. `coup` assumes that the last
    /// entry is of the current term, and a failed attempt raises the term without adding one. One report is not enough:
    /// a node that rejected the attempt still names the leader that has accepted it, and each retry would look like a
    /// heartbeat to that one.
    async fn wait_for_an_honest_leader(&self) -> Result<()> {
        let mut polls = tokio::time::interval(Duration::from_millis(50));
        for _ in 0..200 {
            polls.tick().await;
            let reports = self.reports().await?;
            let position = |it: &NodeReport| (it.leader, it.term, it.last_log_index);
            let is_settled = |it: &NodeReport| {
                it.leader.is_some_and(|leader| leader != self.node.claimed)
                    && it.commit_index == it.last_log_index
                    && position(it) == position(&reports[0])
            };
            if reports.iter().all(is_settled) {
                break;
            }
        }
        Ok(())
    }

    /// Seizes leadership and appends one entry, so that the log ends in the attacker's term.
    pub async fn reign(&self, proposal: &Proposal) -> Result<AttackerLeadership> {
        let proposals = std::slice::from_ref(proposal);
        self.lead(proposals, async |append| self.append(append).await).await
    }

    /// Sends heartbeats for as long as the future is polled, so that the honest nodes do not start an election.
    pub async fn go_on(&self, reign: AttackerLeadership) -> Result<()> {
        let mut beats = tokio::time::interval(Duration::from_millis(50));
        loop {
            beats.tick().await;
            self.append(reign.heartbeat()).await?;
        }
    }
}

/// Returns the first response of a stream, or `None` on an error.
async fn first<T>(
    answers: std::result::Result<Response<tonic::Streaming<T>>, Status>,
) -> Option<T> {
    answers.ok()?.into_inner().message().await.ok()?
}

fn decoded(body: Option<Vec<u8>>) -> Result<Option<PeerResponse>> {
    let answer = body.map(|body| codec::decode(&body)).transpose();
    answer.map_err(|error| Failure::harness(error.to_string()))
}
