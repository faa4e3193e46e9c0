//! The newest vote that this member has given.

use crate::types::Vote;
use crate::wire::Leadership;
use parking_lot::Mutex;
use std::sync::Arc;

/// The newest vote that this member has given, or is about to give.
#[derive(Clone, Debug)]
pub struct Promise(Arc<Mutex<Option<Leadership>>>);

impl Promise {
    /// That of the vote in the log.
    pub fn of(stored: Option<&Vote>) -> Promise {
        Promise(Arc::new(Mutex::new(stored.map(Leadership::of))))
    }

    /// A vote is about to be made durable; only then is it given.
    pub(crate) fn raise(&self, vote: &Vote) {
        *self.0.lock() = Some(Leadership::of(vote));
    }

    /// The newest vote.
    pub(crate) fn newest(&self) -> Option<Leadership> {
        *self.0.lock()
    }
}
