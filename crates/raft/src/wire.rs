//! What members say to each other. Encoded with [`conclave_core::codec`], so every message carries a
//! format byte; [`PROTOCOL`] stands for the meaning.

use crate::codec::{AppendForm, VoteForm};
use crate::types::{AppendRequest, AppendResponse, LogId, SnapshotMeta, TypeConfig, Vote};
use conclave_core::audit::AuditRecord;
use conclave_core::codec::{self, Stored};
use conclave_core::entry::Proposal;
use conclave_core::outcome::Applied;
use conclave_core::replica::{Barrier, Member, NodeReport};
use minicbor::{Decode, Encode};
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Version of the protocol between members.
pub const PROTOCOL: u32 = 1;

/// Longest frame: the largest append request (bounded in `config`) with room to spare.
pub const MAX_FRAME_BYTES: usize = 16 * 1024 * 1024;

/// Who calls whom; checked against the certificate before anything else is read.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Header {
    /// [`PROTOCOL`] of the caller.
    #[n(0)]
    pub protocol: u32,
    /// Name of the cluster in the caller's configuration.
    #[n(1)]
    pub cluster_name: String,
    /// The cluster that the caller belongs to; `None`: none yet.
    #[cbor(n(2), with = "conclave_core::codec::optional_uuid")]
    pub cluster_id: Option<Uuid>,
    /// Node id of the caller: what its certificate must name.
    #[n(3)]
    pub node_id: u32,
    /// Member id of the caller.
    #[n(4)]
    pub member: u64,
    /// How often the caller's data directory was started.
    #[n(5)]
    pub incarnation: u64,
    /// A random number of this start: two starts with the same count are told apart by it.
    #[n(6)]
    pub start: u64,
    /// Member id of the callee, once it is known.
    #[n(7)]
    pub to: Option<u64>,
}

impl Stored for Header {}

/// The leadership that an encoded append request speaks for: its term and the member that leads.
pub fn leadership(append: &[u8]) -> Option<(u64, u64)> {
    let mut fields = minicbor::Decoder::new(codec::body::<AppendForm>(append).ok()?);
    fields.array().ok()?;
    // The vote is the first field; the entries, which may be long, need not be read.
    let vote: VoteForm = fields.decode().ok()?;
    vote.committed.then_some((vote.term, vote.voted_for))
}

/// Who leads in a term; as a vote: who was voted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Leadership {
    /// The term.
    #[n(0)]
    pub term: u64,
    /// The member.
    #[n(1)]
    pub leader: u64,
}

impl Leadership {
    pub(crate) fn of(vote: &Vote) -> Leadership {
        Leadership { term: vote.leader_id.term, leader: vote.leader_id.voted_for }
    }

    /// Whether a member with this newest vote may have helped another one to lead: in a later term, or
    /// in this one, in which it cannot vote for this leader any more.
    pub fn is_surpassed(self, newest: Option<Leadership>) -> bool {
        newest.is_some_and(|newest| newest.term >= self.term && newest != self)
    }
}

/// A question.
#[derive(Clone, Debug, Encode, Decode)]
pub enum Request {
    /// Who are you, and what do you know of me?
    #[n(0)]
    Hello(#[n(0)] Introduction),
    /// Append outside of a stream.
    #[n(1)]
    Append(#[cbor(n(0), with = "crate::codec::foreign")] AppendRequest),
    /// Ask for a vote.
    #[n(2)]
    Vote(#[cbor(n(0), with = "crate::codec::foreign")] VoteRequest<TypeConfig>),
    /// Ask whether a vote would be given.
    #[n(3)]
    PreVote(#[cbor(n(0), with = "crate::codec::foreign")] VoteRequest<TypeConfig>),
    /// Take leadership over.
    #[n(4)]
    TransferLeader(#[cbor(n(0), with = "crate::codec::foreign")] TransferLeaderRequest<TypeConfig>),
    /// A fresh read index; with the newest vote that the asking member has given when it asks.
    #[n(5)]
    ReadIndex(#[n(0)] Option<Leadership>),
    /// Have you given no vote that surpasses this leadership?
    #[n(6)]
    Confirm(#[n(0)] Leadership),
    /// Propose for me.
    #[n(7)]
    Propose(#[n(0)] Box<Proposal>),
    /// What do you say of yourself? With the index to report the digest of, and how long to wait for
    /// it in milliseconds.
    #[n(8)]
    Report(#[n(0)] Option<u64>, #[n(1)] u64),
    /// A message of the seal protocol.
    #[n(9)]
    Seal(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// Send me your state: mine is lost. [`Answer::Confirmed`]: it comes.
    #[n(10)]
    SendState,
    /// Records of changes from this number on, out of your files.
    #[n(11)]
    Changes(#[n(0)] u64),
}

impl Stored for Request {}

/// A question on a direct connection, which has no metadata to say who asks.
#[derive(Clone, Debug, Encode, Decode)]
pub struct Question {
    /// Who asks whom.
    #[n(0)]
    pub header: Header,
    /// What.
    #[n(1)]
    pub request: Request,
}

impl Stored for Question {}

/// An answer; the variant fits the question.
#[derive(Clone, Debug, Encode, Decode)]
pub enum Answer {
    /// To [`Request::Hello`].
    #[n(0)]
    Hello(#[n(0)] Box<HelloAnswer>),
    /// To [`Request::Append`].
    #[n(1)]
    Append(#[cbor(n(0), with = "crate::codec::foreign")] AppendResponse),
    /// To [`Request::Vote`] and [`Request::PreVote`].
    #[n(2)]
    Vote(#[cbor(n(0), with = "crate::codec::foreign")] VoteResponse<TypeConfig>),
    /// To [`Request::TransferLeader`].
    #[n(3)]
    TransferLeader(
        #[cbor(n(0), with = "crate::codec::foreign")] TransferLeaderResponse<TypeConfig>,
    ),
    /// To [`Request::ReadIndex`].
    #[n(4)]
    ReadIndex(#[n(0)] Barrier),
    /// To [`Request::Confirm`].
    #[n(5)]
    Confirmed(#[n(0)] bool),
    /// To [`Request::Propose`].
    #[n(6)]
    Proposed(#[n(0)] Proposed),
    /// To [`Request::Report`].
    #[n(7)]
    Report(#[n(0)] Box<NodeReport>),
    /// To [`Request::Seal`].
    #[n(8)]
    Seal(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// The callee cannot serve this now: it is starting, or it does not lead. Nothing has happened.
    #[n(9)]
    NotNow(#[n(0)] String),
    /// To [`Request::Changes`].
    #[n(10)]
    Changes(#[n(0)] Vec<AuditRecord>),
}

impl Stored for Answer {}

/// What became of a forwarded proposal.
#[derive(Clone, Debug, Encode, Decode)]
pub enum Proposed {
    /// It was applied.
    #[n(0)]
    Applied(#[n(0)] Applied),
    /// It did not enter the log.
    #[n(1)]
    NotEntered,
    /// It may or may not take effect.
    #[n(2)]
    Unknown,
}

/// What a node shows of itself before it takes part.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Introduction {
    /// Itself.
    #[n(0)]
    pub member: Member,
    /// Its vote and log.
    #[n(1)]
    pub knowledge: Knowledge,
    /// What lets it in if nobody knows it.
    #[n(2)]
    pub secret: Option<JoinSecret>,
    /// It waits, because somebody has seen more of it; an Operator can let the node begin anew, as this member.
    #[n(3)]
    pub anew: Option<u64>,
}

/// The secret of a join token.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoinSecret(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 32]);

impl std::fmt::Debug for JoinSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JoinSecret")
    }
}

/// To [`Request::Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HelloAnswer {
    /// The node that answers.
    #[n(0)]
    pub member: Member,
    /// Its cluster.
    #[cbor(n(1), with = "conclave_core::codec::optional_uuid")]
    pub cluster_id: Option<Uuid>,
    /// Whether it knows of a membership: the cluster has been formed.
    #[n(2)]
    pub has_members: bool,
    /// Whether the caller is in its membership.
    #[n(3)]
    pub knows_caller: bool,
    /// The most it has seen of the caller.
    #[n(4)]
    pub seen: Option<Seen>,
    /// The members, by the newest entry of its log; `None`: it does not take part yet.
    #[n(5)]
    pub members: Option<Vec<Member>>,
}

impl HelloAnswer {
    /// Member ids of the voters, if the node that answers takes part.
    pub fn voters(&self) -> Option<BTreeSet<u64>> {
        let voters = self.members.as_ref()?.iter().filter(|member| member.voter);
        Some(voters.map(|member| member.member).collect())
    }
}

/// The most that was seen of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Seen {
    /// Its highest incarnation.
    #[n(0)]
    pub incarnation: u64,
    /// The random number of that start.
    #[n(1)]
    pub start: u64,
    /// Its newest vote and log.
    #[n(2)]
    pub knowledge: Knowledge,
}

impl Seen {
    /// Whether a start with this count and number comes before the one that was seen, or beside it:
    /// that of an older copy of the data directory.
    pub fn outdates(&self, incarnation: u64, start: u64) -> bool {
        let same_count = self.incarnation == incarnation && incarnation > 0;
        self.incarnation > incarnation || (same_count && self.start != start)
    }
}

/// How far a member is: first by vote, then by log. Under one vote both only grow, so an older copy
/// of a data directory compares lower than what its peers saw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Knowledge {
    #[n(0)]
    term: u64,
    #[n(1)]
    committed: bool,
    #[n(2)]
    last_log: Option<(u64, u64)>,
}

impl Knowledge {
    /// From a vote and the last log id.
    pub fn new(vote: Option<Vote>, last: Option<LogId>) -> Knowledge {
        let last_log = last.map(|id| (id.committed_leader_id().term, id.index));
        match vote {
            Some(vote) => {
                Knowledge { term: vote.leader_id.term, committed: vote.committed, last_log }
            }
            None => Knowledge { term: 0, committed: false, last_log },
        }
    }

    /// The vote alone. A member that introduces itself may hold entries that a leader will have it
    /// drop; only what it has acknowledged under a vote stays its log from then on.
    pub fn vote_only(self) -> Knowledge {
        Knowledge { last_log: None, ..self }
    }
}

/// First frame of a snapshot.
#[derive(Clone, Debug, Encode, Decode)]
pub struct SnapshotHead {
    /// The leadership that sends it.
    #[cbor(n(0), with = "crate::codec::foreign")]
    pub vote: Vote,
    /// What it covers.
    #[cbor(n(1), with = "crate::codec::foreign")]
    pub meta: SnapshotMeta,
}

impl Stored for SnapshotHead {}

/// The answer to a snapshot.
pub type SnapshotAnswer = SnapshotResponse<TypeConfig>;
