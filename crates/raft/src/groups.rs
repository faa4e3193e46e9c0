//! Batches proposals per thread: commands that arrive while a thread's batch is in flight form its next batch. A batch
//! costs one message to the Raft task, one log write, one message to each follower, and one wakeup of the waiting
//! thread.

use crate::lanes::{Lane, Lanes};
use crate::machine::Raft;
use crate::types::{Payload, TypeConfig};
use crate::wire::Proposed;
use futures::StreamExt;
use openraft::errors::{ClientWriteError, Fatal};
use openraft::raft::WriteResult;
use tokio::sync::oneshot;

/// Maximum commands and bytes per batch. A single command above the byte limit is sent alone.
const COMMANDS: usize = 256;
const BYTES: usize = 1024 * 1024;

/// Per-thread queues of proposals waiting to be appended to the log.
#[derive(Default)]
pub(crate) struct Groups(Lanes<Queue>);

#[derive(Default)]
struct Queue {
    waiting: Vec<Waiting>,
    /// Whether a batch is in flight. If so, the task that submitted it also submits the next one.
    is_carried: bool,
}

struct Waiting {
    payload: Payload,
    answer: oneshot::Sender<Proposed>,
}

impl Groups {
    /// Proposes a command as part of the current thread's next batch.
    pub(crate) async fn propose(&self, raft: &Raft, payload: Payload) -> Proposed {
        let (answer, answered) = oneshot::channel();
        let lane = self.0.own();
        let is_carried = {
            let mut queue = lane.lock();
            queue.add(Waiting { payload, answer });
            std::mem::replace(&mut queue.is_carried, true)
        };
        if !is_carried {
            // Use a separate task, so that cancelling this caller does not strand the others.
            tokio::spawn(carry(raft.clone(), lane.clone()));
        }
        answered.await.unwrap_or(Proposed::Unknown)
    }
}

impl Queue {
    /// Queues a proposal. Drops cancelled ones from a long queue, since a batch never completes without a quorum.
    fn add(&mut self, waiting: Waiting) {
        if self.waiting.len() >= COMMANDS {
            self.waiting.retain(|waiting| !waiting.answer.is_closed());
        }
        self.waiting.push(waiting);
    }

    /// Takes the next batch. If the queue is empty, returns an empty batch and marks the queue as idle.
    fn take(&mut self) -> Vec<Waiting> {
        let mut bytes = 0;
        let fits = |waiting: &&Waiting| {
            bytes += waiting.payload.size();
            bytes <= BYTES
        };
        let count = self.waiting.iter().take(COMMANDS).take_while(fits).count();
        let count = count.max(1).min(self.waiting.len());
        self.is_carried = count > 0;
        self.waiting.drain(..count).collect()
    }
}

/// Submits batches of proposals to Raft, one at a time, until the queue is empty.
async fn carry(raft: Raft, lane: Lane<Queue>) {
    loop {
        // Yield so that other ready tasks on this thread can add their proposals to the batch.
        tokio::task::yield_now().await;
        let group = lane.lock().take();
        if group.is_empty() {
            return;
        }
        let (payloads, waiting): (Vec<_>, Vec<_>) =
            group.into_iter().map(|it| (it.payload, it.answer)).unzip();
        // Raft has stopped, perhaps after accepting the batch. Dropping the senders reports an unknown outcome.
        let Ok(mut answers) = raft.client_write_many(payloads).await else { continue };
        for waits in waiting {
            let Some(answer) = answers.next().await else { break };
            // The caller may have given up waiting.
            let _ = waits.send(proposed(answer));
        }
    }
}

fn proposed(answer: Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>) -> Proposed {
    match answer {
        Ok(Ok(written)) => written.response.map_or(Proposed::Unknown, Proposed::Applied),
        Ok(Err(ClientWriteError::ForwardToLeader(_))) => Proposed::NotEntered,
        // A new leader discarded the entry, or the node is stopping. The entry may still be committed.
        Ok(Err(_)) | Err(_) => Proposed::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::digest::StateDigest;

    #[test]
    fn who_has_given_up_takes_no_room() {
        let mut queue = Queue::default();
        let add = |queue: &mut Queue| {
            let payload = Payload::DigestCheck { index: 1, digest: StateDigest::default() };
            let (answer, answered) = oneshot::channel();
            queue.add(Waiting { payload, answer });
            answered
        };
        let patient = add(&mut queue);
        for _ in 0..10 * COMMANDS {
            drop(add(&mut queue));
        }
        assert!(queue.waiting.len() <= COMMANDS, "{}", queue.waiting.len());
        assert!(queue.take().iter().any(|waiting| !waiting.answer.is_closed()));
        drop(patient);
    }
}
