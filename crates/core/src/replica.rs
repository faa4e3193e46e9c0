//! The seam between the API and replication: what the one asks of the other. The two crates do not
//! know each other; `server` hands an implementation over.

use crate::alarms::{Alarm, AlarmKind};
use crate::audit::AuditFiles;
use crate::digest::Touched;
use crate::entry::{Proposal, Stamp};
use crate::ids::MemberId;
pub use crate::member::Member;
use crate::outcome::Applied;
use crate::records::RecordsRead;
use minicbor::{Decode, Encode};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// A boxed future, as trait objects need it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// This node as the API sees it: a replica of the state machine.
pub trait Replica: Send + Sync + 'static {
    /// Hands a proposal to the leader (this node or another) and waits for its answer.
    fn propose(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Applied, ProposeError>>;

    /// A linearizable read point: when it returns, this node has applied at least
    /// [`Barrier::index`], which covers everything that was acknowledged before the call.
    ///
    /// The round is sent from the runtime of the caller, which needs timers and the network.
    fn read_barrier(&self, timeout: Duration) -> BoxFuture<'_, Result<Barrier, Unavailable>>;

    /// Cluster time as far as this node knows it without asking: what was judged by it is judged again by the time of a
    /// barrier, or of an entry.
    fn time(&self) -> Stamp;

    /// The newest applied state. Short-lived: drop it within the request.
    fn state(&self) -> Box<dyn StateRead>;

    /// The members of the cluster as this node knows them, ascending by node id; itself included.
    fn members(&self) -> Vec<Member>;

    /// Those that want to take part as this node, and that the membership does not know: normally one.
    fn applicants(&self, node_id: u32) -> Vec<Member>;

    /// This node's own member id.
    fn member_id(&self) -> MemberId;

    /// What this node says of itself. With `at_index`: the digest of the state after exactly that
    /// index, waiting for it at most `timeout`.
    fn report(&self, at_index: Option<u64>, timeout: Duration) -> BoxFuture<'_, NodeReport>;

    /// What each member says of itself (this node included), asked in parallel.
    fn report_all(
        &self,
        at_index: Option<u64>,
        timeout: Duration,
    ) -> BoxFuture<'_, Vec<(Member, Result<NodeReport, Unavailable>)>>;

    /// Copies the newest state, beside all other work. A replica that lives in memory has no files to copy to.
    fn copy_state(&self) -> BoxFuture<'_, std::io::Result<Arc<dyn StateCopy>>> {
        Box::pin(async { Err(std::io::ErrorKind::Unsupported.into()) })
    }

    /// Entries of the log that this node has applied after `index`, in order and without a gap: as many as fit into
    /// `max_bytes`, but at least one if there is one. `None`: it does not have the next one any more.
    fn entries_after(
        &self,
        _index: u64,
        _max_bytes: usize,
    ) -> BoxFuture<'_, Option<Vec<LogBytes>>> {
        Box::pin(async { None })
    }

    /// Sends a message of the seal protocol to another member; its [`PeerSeal`] answers.
    fn send_seal_message(
        &self,
        to: MemberId,
        message: Vec<u8>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Vec<u8>, Unavailable>>;
}

/// An entry of the log as it stands there, with its index.
pub type LogBytes = (u64, Arc<[u8]>);

/// A copy of one applied state in the form of a snapshot, in a file that goes with it.
pub trait StateCopy: Send + Sync {
    /// Index of the last entry in it.
    fn index(&self) -> u64;

    /// Its length in bytes.
    fn length(&self) -> u64;

    /// What it vouches for itself with.
    fn digest(&self) -> [u8; 32];

    /// At most `max` bytes from `offset`, from the disk.
    ///
    /// # Errors
    /// Whatever the disk answers.
    fn read(&self, offset: u64, max: usize) -> std::io::Result<Vec<u8>>;
}

/// The records of one applied state.
pub trait StateRead: RecordsRead + Send + Sync {
    /// Index of the last entry that this state contains; 0: none.
    fn applied_index(&self) -> u64;
}

/// What replication tells the caches above it. Called by the applier, in log order, **before** the
/// applied index is published to read barriers.
pub trait Observer: Send + Sync + 'static {
    /// Entries up to `index` were applied; `records` is the state after them.
    fn applied(&self, records: &dyn RecordsRead, index: u64, touched: &[Touched]);

    /// A snapshot replaced the state; everything cached is worthless. Also called once at start.
    fn installed(&self, records: &dyn RecordsRead, index: u64);

    /// All that was applied is on the disk, and nothing more comes for the moment.
    fn rests(&self) {}
}

/// The node's side of the seal protocol: answers messages of other members.
pub trait PeerSeal: Send + Sync + 'static {
    /// Answers a message of a member whose certificate was checked.
    fn answer(&self, from: Started, message: Vec<u8>) -> BoxFuture<'_, Vec<u8>>;

    /// Whether this node can use keys now.
    fn is_sealed(&self) -> bool;

    /// Adds the proof that an unsealed member stands behind a proposal, where the cluster asks for one; `None`: this one
    /// is sealed.
    fn prove(&self, proposal: Proposal) -> BoxFuture<'_, Option<Proposal>>;

    /// Whether nobody is known any more by a certificate with this public key (its SHA-256), or as this node. Asked for
    /// each message.
    fn refuses(&self, node_id: u32, key: &[u8; 32]) -> bool;
}

/// A member, and how often its data directory was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Started {
    /// Its member id.
    pub member: MemberId,
    /// Counted from 1, this time included.
    pub start: u64,
}

/// A linearizable read point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Barrier {
    /// This node has applied at least this log index.
    #[n(0)]
    pub index: u64,
    /// The leader's time when it gave the read index.
    #[n(1)]
    pub time: Stamp,
}

/// Whether a node leads or follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum NodeRole {
    /// It leads.
    #[n(0)]
    Leader,
    /// It follows.
    #[n(1)]
    Follower,
    /// It asks for votes, or waits for enough members to take part.
    #[default]
    #[n(2)]
    Candidate,
    /// It replicates without a vote.
    #[n(3)]
    Learner,
}

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NodeReport {
    /// The cluster it belongs to; `None`: none yet.
    #[cbor(n(0), with = "crate::codec::optional_uuid")]
    pub cluster_id: Option<uuid::Uuid>,
    /// Whether it leads or follows.
    #[n(1)]
    pub role: NodeRole,
    /// The leader it knows of: its node id.
    #[n(2)]
    pub leader: Option<u32>,
    /// Its term.
    #[n(3)]
    pub term: u64,
    /// Whether it can use keys.
    #[n(4)]
    pub sealed: bool,
    /// Version of the software.
    #[n(5)]
    pub version: String,
    /// Last log index.
    #[n(6)]
    pub last_log_index: u64,
    /// Highest index known to be committed.
    #[n(7)]
    pub commit_index: u64,
    /// Index of the last applied entry, or the index that was asked for.
    #[n(8)]
    pub applied_index: u64,
    /// Hex digest of the state after exactly `applied_index`; `None`: not kept any more, or not
    /// reached in time.
    #[n(9)]
    pub state_digest: Option<String>,
    /// Its wall clock, in milliseconds since the Unix epoch.
    #[n(10)]
    pub wall_ms: u64,
    /// What is wrong with it.
    #[n(11)]
    pub alarms: Vec<Alarm>,
    /// The feature level that it supports.
    #[n(12)]
    pub feature_level: Option<u32>,
    /// When its certificate expires, in milliseconds since the Unix epoch.
    #[n(13)]
    pub certificate_over_ms: Option<u64>,
    /// What it knows of cluster time; `None` below feature level 3.
    #[n(14)]
    pub time: Option<KnownTime>,
    /// What its files of audit records have; `None` below feature level 7.
    #[n(15)]
    pub audit: Option<AuditFiles>,
}

impl NodeReport {
    /// Whether it waits because somebody has seen more of it: it answers, but takes no part.
    pub fn has_old_data(&self) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind == AlarmKind::OldData)
    }
}

/// What a node knows of cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KnownTime {
    /// The latest that it knows.
    #[n(0)]
    pub latest: Stamp,
    /// The latest that it knew when its machine was started, in milliseconds since the Unix epoch: nobody counted there
    /// how long it was off.
    #[n(1)]
    pub started_after_ms: u64,
}

/// The cluster cannot serve now; nothing has happened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// No leader that reaches a majority of the voters answered in time.
    #[error("no majority of the voters can be reached from this node")]
    NoQuorum,
    /// There is a quorum, but this node has not applied in time what the others have.
    #[error("this node is behind the others and catches up")]
    CatchingUp,
    /// The disk of this node hangs or is full, and no other node leads.
    #[error("the disk of this node hangs or is full")]
    Disk,
    /// The member that was asked does not answer.
    #[error("the member does not answer: {0}")]
    Unreachable(String),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The node was sealed meanwhile.
    #[error("this node is sealed: it cannot give commands to the cluster")]
    Sealed,
}

/// A proposal has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// It did not enter the log.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// It may or may not take effect, or have taken effect before a later attempt was refused; the same
    /// request id is safe to repeat.
    #[error("the outcome is not known: the answer did not come in time")]
    Unknown,
}
