//! The read barrier: batches linearizable reads so that they share one ReadIndex request (a "round").
//!
//! A read only joins a round that has **not been sent yet**. The batch is closed before the leader is contacted, and
//! reads that arrive while a round is in flight wait for the next one. A read index obtained before a read arrived
//! could miss writes that were acknowledged before that read.
//!
//! Each thread sends its own rounds, because waking another thread costs more than a round.

use crate::node::RaftNodeState;
use crate::thread_slots::{PerThreadSlots, ThreadSlot};
use conclave_core::mutants::Mutant;
use conclave_core::ports::replica::{Barrier, Unavailable};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often a round that is waiting for the applier checks whether all its readers have given up.
const ABANDONED_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Delivers the read point to a waiting reader. Dropping the sender signals that the node is stopping.
type BarrierWaiter = oneshot::Sender<Barrier>;

/// Per-thread queues of readers waiting for the next read barrier round.
#[derive(Default)]
pub(crate) struct BarrierQueues(PerThreadSlots<Option<Vec<BarrierWaiter>>>);

/// One thread's readers waiting for its next round. The slot holds `None` while no task is sending rounds.
struct PendingReadBatch {
    lane: ThreadSlot<Option<Vec<BarrierWaiter>>>,
    has_ended: bool,
}

impl RaftNodeState {
    /// Joins the next read barrier round that has not been sent yet, and waits for its result.
    pub(crate) async fn next_round(self: &Arc<Self>) -> Result<Barrier, Unavailable> {
        let (waiter, waiting) = oneshot::channel();
        let lane = self.readers.0.own();
        let is_first = {
            let mut waiters = lane.lock();
            let is_first = waiters.is_none();
            waiters.get_or_insert_default().push(waiter);
            is_first
        };
        if is_first {
            // Use a separate task, so that cancelling this reader does not strand the others.
            let filling = PendingReadBatch { lane: lane.clone(), has_ended: false };
            tokio::spawn(send_rounds(self.clone(), filling));
        }
        waiting.await.map_err(|_| Unavailable::Stopping)
    }
}

impl PendingReadBatch {
    /// Moves the queued readers to `batch`. If `batch` is still empty, the next reader must start a new task.
    fn close(&mut self, batch: &mut Vec<BarrierWaiter>) {
        let mut waiters = self.lane.lock();
        batch.append(waiters.get_or_insert_default());
        if batch.is_empty() {
            (*waiters, self.has_ended) = (None, true);
        }
    }
}

impl Drop for PendingReadBatch {
    /// Frees the slot if the task is dropped with its runtime, because another thread may share the slot.
    fn drop(&mut self) {
        if !self.has_ended {
            let _unanswered = self.lane.lock().take();
        }
    }
}

/// Sends ReadIndex rounds while readers are waiting: one round is in flight while the next batch fills.
async fn send_rounds(node: Arc<RaftNodeState>, mut filling: PendingReadBatch) {
    let mut batch = Vec::new();
    while !node.is_stopping() {
        filling.close(&mut batch);
        if batch.is_empty() {
            return;
        }
        // The batch is closed: no reader may join this round from here on.
        let round = node.read_index().await;
        if Mutant::JoinSentRound.active() {
            // Yield so that reads that arrived together with the response have time to be queued.
            for _ in 0..32 {
                tokio::task::yield_now().await;
            }
            filling.close(&mut batch);
        }
        let Some(barrier) = round else {
            // Drop readers that have timed out. The rest join the next round, which is not sent yet.
            batch.retain(|waiter| !waiter.is_closed());
            continue;
        };
        node.rounds_answered.fetch_add(1, Ordering::Relaxed);
        if *node.applied.borrow() >= Some(barrier.index) {
            tell(batch.drain(..), barrier);
        } else {
            let node = node.clone();
            let applied = async move { node.wait_applied(barrier.index).await };
            tokio::spawn(release(applied, barrier, std::mem::take(&mut batch)));
        }
    }
}

/// Wakes a batch of readers once this node has applied the read index. Also returns when all readers have given up,
/// because a malicious leader can return an index that is never reached.
async fn release(
    applied: impl Future<Output = bool>,
    barrier: Barrier,
    mut batch: Vec<BarrierWaiter>,
) {
    let mut applied = std::pin::pin!(applied);
    while !batch.is_empty() {
        match tokio::time::timeout(ABANDONED_CHECK_INTERVAL, &mut applied).await {
            Ok(true) => return tell(batch, barrier),
            Ok(false) => return,
            Err(_) => batch.retain(|waiter| !waiter.is_closed()),
        }
    }
}

fn tell(batch: impl IntoIterator<Item = BarrierWaiter>, barrier: Barrier) {
    for waiter in batch {
        // A waiter may have given up.
        let _ = waiter.send(barrier);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::machine::entry::EntryTime;
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn a_round_for_an_index_that_never_comes_ends_with_its_last_reader() {
        let (waiter, reader) = oneshot::channel();
        let barrier = Barrier { index: u64::MAX, time: EntryTime::default() };
        let batch = vec![waiter];
        let mut round = std::pin::pin!(release(std::future::pending(), barrier, batch));
        assert!(
            timeout(3 * ABANDONED_CHECK_INTERVAL, &mut round).await.is_err(),
            "the reader still waits"
        );
        drop(reader);
        assert!(timeout(2 * ABANDONED_CHECK_INTERVAL, round).await.is_ok());
    }

    #[test]
    fn a_task_that_is_dropped_leaves_its_lane_to_the_next_one() {
        let (lane, (waiter, mut reader)) = (ThreadSlot::default(), oneshot::channel());
        *lane.lock() = Some(vec![waiter]);
        drop(PendingReadBatch { lane: lane.clone(), has_ended: false });
        assert_eq!(reader.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert!(lane.lock().is_none());
    }
}
