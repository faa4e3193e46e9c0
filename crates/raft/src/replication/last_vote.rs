//! In-memory copy of this member's latest Raft vote, used to confirm a leader for read barriers.

use crate::adapter::types::Vote;
use crate::transport::messages::LeaderTerm;
use parking_lot::Mutex;
use std::sync::Arc;

/// The latest Raft vote that this member has granted or is about to grant.
#[derive(Clone, Debug)]
pub struct LastVote(Arc<Mutex<Option<LeaderTerm>>>);

impl LastVote {
    /// Initializes the latest vote from the one stored in the log.
    pub fn of(stored: Option<&Vote>) -> Self {
        Self(Arc::new(Mutex::new(stored.map(LeaderTerm::of))))
    }

    /// Records a new vote. Must be called before the vote is persisted, and so before it is granted.
    pub(crate) fn raise(&self, vote: &Vote) {
        *self.0.lock() = Some(LeaderTerm::of(vote));
    }

    /// Returns the latest vote, or `None` if this member has never voted.
    pub(crate) fn newest(&self) -> Option<LeaderTerm> {
        *self.0.lock()
    }
}
