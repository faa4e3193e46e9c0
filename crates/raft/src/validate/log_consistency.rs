//! Compares an append request with the local log.
//!
//! openraft records a request's commit id even if it rejects the request, and never looks the id up. An id that names
//! no entry crashes it, or makes this member refuse the next leader's entry at that index.

use crate::adapter::types::{AppendRequest, LogId, TypeConfig, Vote, last_of};
use crate::apply::Raft;
use crate::transport::{PeerRejection, rejection};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{RaftMetrics, RaftState};
use parking_lot::Mutex;
use std::sync::Arc;

/// Checks append requests against the log, and remembers how much of it the current leader has matched.
#[derive(Default)]
pub(super) struct LogConsistency(Arc<Mutex<MatchedLog>>);

impl LogConsistency {
    /// Rejects a request that would remove entries which its sender cannot replace, and limits the commit id of any
    /// other request to an entry that the log will hold. A new leader's vote is adopted in either case.
    ///
    /// A false commit id is dropped instead of rejected, because a correct leader can repeat one that it received.
    pub(super) async fn check(
        &self,
        raft: &Raft,
        append: AppendRequest,
    ) -> Result<AppendRequest, PeerRejection> {
        if stays_within_current_term(&raft.metrics().borrow_watched(), &append) {
            return Ok(append);
        }
        fence_earlier_leaders(raft, append.vote).await?;
        let matched = self.0.clone();
        let check = move |state: &RaftState<TypeConfig>| check(state, &mut matched.lock(), append);
        raft.with_raft_state(check).await.map_err(rejection)?
    }
}

/// Makes Raft adopt a new leader's `vote` through an empty request. Call it before comparing that leader's request with
/// the log. Otherwise the previous leader could commit a conflicting entry between the check and Raft's handling of the
/// request, which crashes openraft.
pub(super) async fn fence_earlier_leaders(raft: &Raft, vote: Vote) -> Result<(), PeerRejection> {
    let is_new = vote > raft.metrics().borrow_watched().vote;
    if is_new {
        let empty =
            AppendRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        // If Raft has a higher vote by now, it also rejects the request that follows.
        let _response = raft.append_entries(empty).await.map_err(rejection)?;
    }
    Ok(())
}

/// The part of the local log that the leader of `term` has declared to be in its own log.
#[derive(Default)]
struct MatchedLog {
    term: u64,
    /// The last index that is known to match.
    index: Option<u64>,
    /// The end of the previous request. It counts only if the log holds it, since Raft may not have accepted it.
    last_sent: Option<LogId>,
}

impl MatchedLog {
    /// Records `append`, and returns the last index that its sender had matched before.
    fn update(&mut self, state: &RaftState<TypeConfig>, append: &AppendRequest) -> Option<u64> {
        let term = append.vote.leader_id.term;
        if self.term != term {
            *self = Self { term, ..Self::default() };
        }
        let sent = std::mem::replace(&mut self.last_sent, last_of(append));
        let own = state.log_ids.last().copied().filter(|id| is_of_senders_term(append, *id));
        let matched = sent.filter(|id| is_stored(state, *id)).max(own);
        self.index = self.index.max(matched.map(|id| id.index));
        self.index
    }
}

/// Recognizes the usual request without a call to the Raft task. After a commit in the current term, all later entries
/// are of that term, so a request that names no other term cannot conflict with them.
fn stays_within_current_term(own: &RaftMetrics<TypeConfig>, append: &AppendRequest) -> bool {
    let is_current = |id: Option<LogId>| id.is_some_and(|id| is_of_senders_term(append, id));
    append.vote == own.vote
        && [own.local_committed, append.prev_log_id, append.leader_commit].map(is_current)
            == [true; 3]
        && append.leader_commit.map(|id| id.index) <= own.last_log_index
}

fn check(
    state: &RaftState<TypeConfig>,
    matched: &mut MatchedLog,
    append: AppendRequest,
) -> Result<AppendRequest, PeerRejection> {
    let is_current_leader = append.vote >= *state.vote_ref();
    if !is_current_leader {
        // Raft responds with the higher vote, which makes the sender step down.
        return Ok(AppendRequest { leader_commit: None, ..append });
    }
    let entries = append.entries.iter().map(|entry| entry.log_id);
    let conflicts = |id: &LogId| state.log_ids.get(id.index).is_some_and(|own| own != *id);
    let conflict = append.prev_log_id.into_iter().chain(entries).find(conflicts);
    let conflicts_within = |last: Option<u64>| conflict.is_some_and(|id| Some(id.index) <= last);
    if conflicts_within(state.local_committed().map(|id| id.index)) {
        return Err(rejection("the entry conflicts with a committed entry"));
    }
    if conflicts_within(matched.update(state, &append)) {
        return Err(rejection("the entry conflicts with one that the same leader sent"));
    }
    Ok(AppendRequest { leader_commit: verified_commit(state, &append), ..append })
}

/// Returns the request's commit id, lowered to the request's last entry, if the log will hold that entry.
fn verified_commit(state: &RaftState<TypeConfig>, append: &AppendRequest) -> Option<LogId> {
    let is_stored = |id: LogId| is_stored(state, id);
    let announced = append.leader_commit?;
    if is_of_senders_term(append, announced) && is_stored(announced) {
        return Some(announced);
    }
    let is_purged = |id: LogId| state.log_ids.purged().is_some_and(|last| id.index < last.index);
    if !append.prev_log_id.is_none_or(|prev| is_stored(prev) || is_purged(prev)) {
        return None;
    }
    let commit = announced.min(last_of(append)?);
    let is_verified = if append.prev_log_id.is_some_and(|prev| commit.index <= prev.index) {
        is_stored(commit)
    } else {
        append.entries.iter().any(|entry| entry.log_id == commit)
    };
    is_verified.then_some(commit)
}

fn is_stored(state: &RaftState<TypeConfig>, id: LogId) -> bool {
    state.log_ids.get(id.index) == Some(id)
}

fn is_of_senders_term(append: &AppendRequest, id: LogId) -> bool {
    id.leader_id.term == append.vote.leader_id.term
}
