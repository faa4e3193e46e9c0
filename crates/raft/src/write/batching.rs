//! Batches proposals per thread: commands that arrive while a thread's batch is in flight form its next batch. A batch
//! costs one message to the Raft task, one log write, one message to each follower, and one wakeup of the waiting
//! thread.

use crate::adapter::types::{LogPayload, TypeConfig};
use crate::apply::Raft;
use crate::thread_slots::{PerThreadSlots, ThreadSlot};
use crate::transport::messages::ProposalOutcome;
use futures::StreamExt;
use openraft::errors::{ClientWriteError, Fatal};
use openraft::raft::{WriteOption, WriteResult};
use tokio::sync::oneshot;

/// Maximum commands and bytes per batch. A single command above the byte limit is sent alone.
const MAX_BATCH_COMMANDS: usize = 256;
const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// Per-thread queues of proposals waiting to be appended to the log.
#[derive(Default)]
pub(crate) struct ProposalBatcher(PerThreadSlots<ProposalQueue>);

#[derive(Default)]
struct ProposalQueue {
    waiting: Vec<QueuedProposal>,
    /// Whether a batch is in flight. If so, the task that submitted it also submits the next one.
    is_in_flight: bool,
}

struct QueuedProposal {
    payload: LogPayload,
    answer: oneshot::Sender<ProposalOutcome>,
}

impl ProposalBatcher {
    /// Proposes a command as part of the current thread's next batch.
    pub(crate) async fn propose(&self, raft: &Raft, payload: LogPayload) -> ProposalOutcome {
        let (answer, answered) = oneshot::channel();
        let slot = self.0.own();
        let is_in_flight = {
            let mut queue = slot.lock();
            queue.add(QueuedProposal { payload, answer });
            std::mem::replace(&mut queue.is_in_flight, true)
        };
        if !is_in_flight {
            // Use a separate task, so that cancelling this caller does not strand the others.
            tokio::spawn(submit_batches(raft.clone(), slot.clone()));
        }
        answered.await.unwrap_or(ProposalOutcome::Unknown)
    }
}

impl ProposalQueue {
    /// Queues a proposal. Drops cancelled ones from a long queue, since a batch never completes without a quorum.
    fn add(&mut self, waiting: QueuedProposal) {
        if self.waiting.len() >= MAX_BATCH_COMMANDS {
            self.waiting.retain(|waiting| !waiting.answer.is_closed());
        }
        self.waiting.push(waiting);
    }

    /// Takes the next batch. If the queue is empty, returns an empty batch and marks the queue as idle.
    fn take(&mut self) -> Vec<QueuedProposal> {
        let mut bytes = 0;
        let fits = |waiting: &&QueuedProposal| {
            bytes += waiting.payload.size();
            bytes <= MAX_BATCH_BYTES
        };
        let count = self.waiting.iter().take(MAX_BATCH_COMMANDS).take_while(fits).count();
        let count = count.max(1).min(self.waiting.len());
        self.is_in_flight = count > 0;
        self.waiting.drain(..count).collect()
    }
}

/// Submits batches of proposals to Raft, one at a time, until the queue is empty.
async fn submit_batches(raft: Raft, slot: ThreadSlot<ProposalQueue>) {
    loop {
        // Yield so that other ready tasks on this thread can add their proposals to the batch.
        tokio::task::yield_now().await;
        let batch = slot.lock().take();
        if batch.is_empty() {
            return;
        }
        let (payloads, waiting): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|it| (it.payload, it.answer)).unzip();
        // Raft has stopped, perhaps after accepting the batch. Dropping the senders reports an unknown outcome.
        let Ok(mut answers) = raft.client_write_many(payloads, WriteOption::default()).await else {
            continue;
        };
        for waits in waiting {
            let Some(answer) = answers.next().await else { break };
            // The caller may have given up waiting.
            let _ = waits.send(proposed(answer));
        }
    }
}

fn proposed(answer: Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>) -> ProposalOutcome {
    match answer {
        Ok(Ok(written)) => {
            written.response.map_or(ProposalOutcome::Unknown, ProposalOutcome::Applied)
        }
        Ok(Err(ClientWriteError::ForwardToLeader(_))) => ProposalOutcome::NotEntered,
        // A new leader discarded the entry, or the node is stopping. The entry may still be committed.
        Ok(Err(_)) | Err(_) => ProposalOutcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::state::digest::StateDigest;

    #[test]
    fn a_cancelled_proposal_takes_no_queue_capacity() {
        let mut queue = ProposalQueue::default();
        let add = |queue: &mut ProposalQueue| {
            let payload = LogPayload::DigestCheck { index: 1, digest: StateDigest::default() };
            let (answer, answered) = oneshot::channel();
            queue.add(QueuedProposal { payload, answer });
            answered
        };
        let patient = add(&mut queue);
        for _ in 0..10 * MAX_BATCH_COMMANDS {
            drop(add(&mut queue));
        }
        assert!(queue.waiting.len() <= MAX_BATCH_COMMANDS, "{}", queue.waiting.len());
        assert!(queue.take().iter().any(|waiting| !waiting.answer.is_closed()));
        drop(patient);
    }
}
