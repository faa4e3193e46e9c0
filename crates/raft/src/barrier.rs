//! The read barrier: one linearizable read point for all requests that were waiting when its round
//! was sent.
//!
//! A request joins only a round that has **not been sent yet**. The batch is closed first, then the
//! leader is asked; who arrives while a round is out waits for the next one. A read index taken
//! before a request arrived says nothing about what was acknowledged before the request.
//!
//! Each thread sends its own rounds. Waking another thread costs more than a round does.

use crate::lanes::{Lane, Lanes};
use crate::node::Inner;
use conclave_core::mutants::Mutant;
use conclave_core::replica::{Barrier, Unavailable};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often a round that waits for the applier looks whether anybody still waits for it.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Someone who waits for a read point. Dropping it tells them that the node is stopping.
type Waiter = oneshot::Sender<Barrier>;

/// All who wait for a round, by the thread that they came to.
#[derive(Default)]
pub(crate) struct Readers(Lanes<Option<Vec<Waiter>>>);

/// The readers of one thread that wait for its next round; `None` while no task sends rounds for them.
struct Filling {
    lane: Lane<Option<Vec<Waiter>>>,
    has_ended: bool,
}

impl Inner {
    /// Waits for a round that has not been sent yet.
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
            // A task of its own: whoever gives up does not leave the others without an answer.
            let filling = Filling { lane: lane.clone(), has_ended: false };
            tokio::spawn(send_rounds(self.clone(), filling));
        }
        waiting.await.map_err(|_| Unavailable::Stopping)
    }
}

impl Filling {
    /// Moves the readers to `batch`. If it is still empty then, the next reader starts a new task.
    fn close(&mut self, batch: &mut Vec<Waiter>) {
        let mut waiters = self.lane.lock();
        batch.append(waiters.get_or_insert_default());
        if batch.is_empty() {
            (*waiters, self.has_ended) = (None, true);
        }
    }
}

impl Drop for Filling {
    /// The task can also end with its runtime, and another thread may share the lane.
    fn drop(&mut self) {
        if !self.has_ended {
            let _unanswered = self.lane.lock().take();
        }
    }
}

/// Sends rounds as long as somebody waits; one out, one filling.
async fn send_rounds(node: Arc<Inner>, mut filling: Filling) {
    let mut batch = Vec::new();
    while !node.is_stopping() {
        filling.close(&mut batch);
        if batch.is_empty() {
            return;
        }
        // Closed: from here on nobody joins this round.
        let round = node.read_index().await;
        if Mutant::JoinSentRound.active() {
            // Calls that arrived together with the answer need some turns of this thread to get here.
            for _ in 0..32 {
                tokio::task::yield_now().await;
            }
            filling.close(&mut batch);
        }
        let Some(barrier) = round else {
            // Who has waited too long is gone; the others join the next round, which is not sent yet.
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

/// Lets a batch go as soon as this node has applied what the leader had committed. It also ends when all have given up: a
/// leader that lies can name an index that never comes.
async fn release(applied: impl Future<Output = bool>, barrier: Barrier, mut batch: Vec<Waiter>) {
    let mut applied = std::pin::pin!(applied);
    while !batch.is_empty() {
        match tokio::time::timeout(LOOK_EVERY, &mut applied).await {
            Ok(true) => return tell(batch, barrier),
            Ok(false) => return,
            Err(_) => batch.retain(|waiter| !waiter.is_closed()),
        }
    }
}

fn tell(batch: impl IntoIterator<Item = Waiter>, barrier: Barrier) {
    for waiter in batch {
        // A waiter may have given up.
        let _ = waiter.send(barrier);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::entry::Stamp;
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn a_round_for_an_index_that_never_comes_ends_with_its_last_reader() {
        let (waiter, reader) = oneshot::channel();
        let barrier = Barrier { index: u64::MAX, time: Stamp::default() };
        let batch = vec![waiter];
        let mut round = std::pin::pin!(release(std::future::pending(), barrier, batch));
        assert!(timeout(3 * LOOK_EVERY, &mut round).await.is_err(), "the reader still waits");
        drop(reader);
        assert!(timeout(2 * LOOK_EVERY, round).await.is_ok());
    }

    #[test]
    fn a_task_that_is_dropped_leaves_its_lane_to_the_next_one() {
        let (lane, (waiter, mut reader)) = (Lane::default(), oneshot::channel());
        *lane.lock() = Some(vec![waiter]);
        drop(Filling { lane: lane.clone(), has_ended: false });
        assert_eq!(reader.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert!(lane.lock().is_none());
    }
}
