//! What the calls on one thread share.

use super::barrier_batcher::ReadBarrierBatcher;
use super::turns::Turns;
use std::sync::Arc;

/// The queues of one runtime. The middleware adds them to each request.
#[derive(Default)]
pub struct WorkerQueues {
    pub(crate) barriers: Arc<ReadBarrierBatcher>,
    pub(crate) turns: Arc<Turns>,
}
