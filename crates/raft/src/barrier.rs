//! The read barrier: one linearizable read point for all requests that were waiting when its round
//! was sent.
//!
//! A request joins only a round that has **not been sent yet**. The batch is closed first, then the
//! leader is asked; who arrives while a round is out waits for the next one. A read index taken
//! before a request arrived says nothing about what was acknowledged before the request.
//!
//! Those of one thread gather there, and are told together: each message between threads wakes one.

use crate::lanes::{Lane, Lanes};
use crate::node::Inner;
use conclave_core::mutants::Mutant;
use conclave_core::replica::{Barrier, Unavailable};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How often a round that waits for the applier looks whether anybody still waits for it.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Someone who waits for a read point.
type Waiter = oneshot::Sender<Answer>;
type Answer = Result<Barrier, Unavailable>;

/// All who wait for the next round.
pub(crate) struct Readers {
    lanes: Lanes<Vec<Waiter>>,
    arriving: mpsc::UnboundedSender<Arrived>,
}

/// Somebody waits in this lane.
pub(crate) struct Arrived {
    lane: Lane<Vec<Waiter>>,
    told: oneshot::Sender<Told>,
}

/// Those of a lane that were in a round, and what it came to.
type Told = (Vec<Waiter>, Answer);

impl Readers {
    pub(crate) fn new() -> (Readers, mpsc::UnboundedReceiver<Arrived>) {
        let (sender, arriving) = mpsc::unbounded_channel();
        (Readers { lanes: Lanes::default(), arriving: sender }, arriving)
    }

    /// Waits for a round that has not been sent yet.
    pub(crate) async fn next_round(&self) -> Answer {
        let (waiter, waiting) = oneshot::channel();
        let lane = self.lanes.own();
        let is_first = {
            let mut waiters = lane.lock();
            waiters.push(waiter);
            waiters.len() == 1
        };
        if is_first {
            let (told, telling) = oneshot::channel();
            let arrived = Arrived { lane: lane.clone(), told };
            self.arriving.send(arrived).map_err(|_| Unavailable::Stopping)?;
            tokio::spawn(tell(telling));
        }
        waiting.await.unwrap_or(Err(Unavailable::Stopping))
    }
}

/// Tells those of this thread.
async fn tell(telling: oneshot::Receiver<Told>) {
    let Ok((waiters, answer)) = telling.await else { return };
    for waiter in waiters {
        // A waiter may have given up.
        let _ = waiter.send(answer.clone());
    }
}

/// Those of one lane that are in a round.
struct Group {
    waiters: Vec<Waiter>,
    told: oneshot::Sender<Told>,
}

/// Sends rounds as long as somebody waits; one out, one filling.
pub(crate) async fn collect(node: Arc<Inner>, mut arriving: mpsc::UnboundedReceiver<Arrived>) {
    let mut batch: Vec<Group> = Vec::new();
    loop {
        if batch.is_empty() {
            tokio::select! {
                arrived = arriving.recv() => match arrived {
                    Some(arrived) => batch.push(arrived.closed()),
                    None => return,
                },
                () = node.stopped.notified() => return,
            }
        }
        drain(&mut arriving, &mut batch);
        // Closed: from here on nobody joins this round.
        let round = node.read_index().await;
        if Mutant::JoinSentRound.active() {
            drain(&mut arriving, &mut batch);
        }
        match round {
            Some(barrier) => {
                node.rounds_answered.fetch_add(1, Ordering::Relaxed);
                let ready = std::mem::take(&mut batch);
                let node = node.clone();
                let applied = async move { node.wait_applied(barrier.index).await };
                tokio::spawn(release(applied, barrier, ready));
            }
            // Who has waited too long is gone; the others join the next round, which is not sent yet.
            None => keep_waiting(&mut batch),
        }
    }
}

/// Removes those who have given up.
fn keep_waiting(batch: &mut Vec<Group>) {
    batch.retain_mut(|group| {
        group.waiters.retain(|waiter| !waiter.is_closed());
        !group.waiters.is_empty()
    });
}

/// Lets a batch go as soon as this node has applied what the leader had committed. It also ends when all have given up: a
/// leader that lies can name an index that never comes.
async fn release(applied: impl Future<Output = bool>, barrier: Barrier, mut batch: Vec<Group>) {
    let mut applied = std::pin::pin!(applied);
    let reached = loop {
        if let Ok(reached) = tokio::time::timeout(LOOK_EVERY, &mut applied).await {
            break reached;
        }
        keep_waiting(&mut batch);
        if batch.is_empty() {
            return;
        }
    };
    let answer = if reached { Ok(barrier) } else { Err(Unavailable::Stopping) };
    for Group { waiters, told } in batch {
        // If their thread has ended, nobody waits.
        let _ = told.send((waiters, answer.clone()));
    }
}

impl Arrived {
    /// Whoever comes to the lane from now on waits for another round.
    fn closed(self) -> Group {
        let waiters = std::mem::take(&mut *self.lane.lock());
        Group { waiters, told: self.told }
    }
}

fn drain(arriving: &mut mpsc::UnboundedReceiver<Arrived>, batch: &mut Vec<Group>) {
    while let Ok(arrived) = arriving.try_recv() {
        batch.push(arrived.closed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::entry::Stamp;
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn a_round_for_an_index_that_never_comes_ends_with_its_last_reader() {
        let ((waiter, reader), (told, _telling)) = (oneshot::channel(), oneshot::channel());
        let barrier = Barrier { index: u64::MAX, time: Stamp::default() };
        let batch = vec![Group { waiters: vec![waiter], told }];
        let mut round = std::pin::pin!(release(std::future::pending(), barrier, batch));
        assert!(timeout(3 * LOOK_EVERY, &mut round).await.is_err(), "the reader still waits");
        drop(reader);
        assert!(timeout(2 * LOOK_EVERY, round).await.is_ok());
    }
}
