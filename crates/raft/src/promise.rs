//! In-memory copy of this member's latest Raft vote, used to confirm a leader for read barriers.

use crate::types::Vote;
use crate::wire::Leadership;
use parking_lot::Mutex;
use std::sync::Arc;

/// The latest Raft vote that this member has granted or is about to grant.
#[derive(Clone, Debug)]
pub struct Promise(Arc<Mutex<Option<Leadership>>>);

impl Promise {
    /// Initializes the latest vote from the one stored in the log.
    pub fn of(stored: Option<&Vote>) -> Promise {
        Promise(Arc::new(Mutex::new(stored.map(Leadership::of))))
    }

    /// Records a new vote. Must be called before the vote is persisted, and so before it is granted.
    pub(crate) fn raise(&self, vote: &Vote) {
        *self.0.lock() = Some(Leadership::of(vote));
    }

    /// Returns the latest vote, or `None` if this member has never voted.
    pub(crate) fn newest(&self) -> Option<Leadership> {
        *self.0.lock()
    }
}
