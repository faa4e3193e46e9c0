//! Rejects entries and snapshots that no correct leader would send. openraft trusts peers and would crash on some.

use super::PeerValidator;
use super::log_consistency::fence_earlier_leaders;
use crate::adapter::types::{AppendRequest, LogId, Vote};
use crate::apply::Raft;
use crate::replication::log_store::is_plausible_term;
use crate::transport::messages::{PeerHeader, PeerRequest};
use crate::transport::{PeerRejection, rejection};
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::atomic::Ordering;

/// The last log id that this member knows to be committed. No leader may overwrite entries up to it.
struct CommittedLogId(Option<LogId>);

impl PeerValidator {
    /// Validates an append request, and returns the part of it that may be passed to Raft now.
    pub(crate) async fn check_append(
        &self,
        raft: &Raft,
        from: &PeerHeader,
        append: AppendRequest,
    ) -> Result<AppendRequest, PeerRejection> {
        let own = CommittedLogId(raft.metrics().borrow_watched().local_committed);
        own.check_entries(&append)?;
        let committed = append.leader_commit.map_or(0, |id| id.index);
        self.local.heard_commit.store(committed, Ordering::Relaxed);
        if !self.timestamps_are_past(&append.entries).await {
            let what = "is the leader, but its timestamps are ahead of the clocks of most nodes";
            self.report_suspect(from.node_id, what);
            return Err(rejection("the leader's timestamps are in the future"));
        }
        let append = self.validate_membership_changes(raft, from.node_id, append).await?;
        self.log_consistency.check(raft, append).await
    }

    /// Adopts the sender's `vote`, and checks that its snapshot, which ends at `last`, agrees with the committed entries.
    pub(crate) async fn check_snapshot(
        raft: &Raft,
        vote: Vote,
        last: Option<LogId>,
    ) -> Result<(), PeerRejection> {
        fence_earlier_leaders(raft, vote).await?;
        // The metrics may not show the previous leader's last commit yet.
        let own = raft.with_raft_state(|state| state.local_committed().copied()).await;
        CommittedLogId(own.map_err(rejection)?).check_snapshot(&vote, last)
    }

    /// Checks that a Raft request carries a valid vote for the sender itself, not for another member.
    pub(crate) fn check_request_vote(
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
    pub(crate) fn check_sender_vote(
        &self,
        from: &PeerHeader,
        vote: &Vote,
        leads: bool,
    ) -> Result<(), PeerRejection> {
        if vote.committed != leads {
            return Err(rejection(
                "only a leader can append entries, and only a candidate can request votes",
            ));
        }
        if vote.leader_id.voted_for != from.member {
            return Err(rejection("the message carries the vote of another member"));
        }
        let own = self.local.server(|now| now.vote.leader_id.term).unwrap_or_default();
        if !is_plausible_term(own, vote) {
            return Err(rejection("the request has an implausible Raft term"));
        }
        Ok(())
    }
}

impl CommittedLogId {
    /// Checks that the request's entries are consecutive, and that each could have come from this leader.
    fn check_entries(&self, append: &AppendRequest) -> Result<(), PeerRejection> {
        let mut last = append.prev_log_id;
        self.check_last(&append.vote, last)?;
        for entry in &append.entries {
            let (id, next) = (entry.log_id, last.map_or(0, |last| last.index.saturating_add(1)));
            if id.index != next || Some(id) < last {
                return Err(rejection("the log entries are not consecutive"));
            }
            self.check_last(&append.vote, Some(id))?;
            last = Some(id);
        }
        Ok(())
    }

    /// Checks a snapshot that ends at `last`. It contains committed entries only, so it cannot be longer than this
    /// member's committed log and yet end in an earlier term.
    fn check_snapshot(&self, vote: &Vote, last: Option<LogId>) -> Result<(), PeerRejection> {
        if last.zip(self.0).is_some_and(|(last, own)| last < own && last.index > own.index) {
            return Err(rejection("the snapshot conflicts with a committed entry"));
        }
        self.check_last(vote, last)
    }

    /// Checks that the leader with `vote` could have sent the entry or snapshot at `last`: its term must not exceed the
    /// leader's, and it must not overwrite a committed entry.
    fn check_last(&self, vote: &Vote, last: Option<LogId>) -> Result<(), PeerRejection> {
        let Some(last) = last else { return Ok(()) };
        let replaces = |own: LogId| last > own && last.index <= own.index;
        if last.leader_id.term > vote.leader_id.term || self.0.is_some_and(replaces) {
            return Err(rejection(
                "the entry conflicts with the leader's term or a committed entry",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::types::TypeConfig;
    use openraft::testing::blank_ent;

    fn id(term: u64, index: u64) -> LogId {
        LogId { leader_id: term.into(), index }
    }

    /// Returns whether a member that committed entry 5 of term 2 accepts this append from the leader of term 3.
    fn is_taken(follows: (u64, u64), entries: &[(u64, u64)]) -> bool {
        let append = AppendRequest {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(id(follows.0, follows.1)),
            entries: entries
                .iter()
                .map(|(term, index)| blank_ent::<TypeConfig>(*term, 1, *index))
                .collect(),
            leader_commit: None,
        };
        CommittedLogId(Some(id(2, 5))).check_entries(&append).is_ok()
    }

    #[test]
    fn a_snapshot_must_agree_with_the_committed_log() {
        let is_accepted = |term, index| {
            let committed = CommittedLogId(Some(id(2, 5)));
            committed.check_snapshot(&Vote::new_committed(3, 1), Some(id(term, index))).is_ok()
        };
        assert!(is_accepted(1, 3) && is_accepted(2, 5) && is_accepted(2, 9) && is_accepted(3, 6));
        assert!(!is_accepted(1, 9), "longer, but of an earlier term");
        assert!(!is_accepted(3, 5), "instead of a committed entry");
    }

    #[test]
    fn entries_that_do_not_form_a_valid_log_are_rejected() {
        assert!(is_taken((2, 5), &[(2, 6), (3, 7)]));
        assert!(is_taken((1, 3), &[(2, 4), (2, 5)]), "once more");
        assert!(!is_taken((2, 5), &[(3, 7)]), "with a gap");
        assert!(!is_taken((2, 5), &[(3, 6), (2, 7)]), "of an earlier term");
        assert!(!is_taken((2, 5), &[(4, 6)]), "of a later leader");
        assert!(!is_taken((3, 5), &[]), "instead of what is committed");
        assert!(!is_taken((2, 4), &[(3, 5)]), "instead of what is committed");
    }
}
