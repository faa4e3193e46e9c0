//! Proposals: to the leader, wherever it is, until there is an answer or no time left.
//!
//! Repeating is safe: the state machine remembers request ids. What must not be blurred is whether a
//! proposal that has no answer may have entered the log: a later attempt may be refused for a reason that
//! says nothing of that one.

use crate::network::target_of;
use crate::node::Inner;
use crate::transport::TransportError;
use crate::types::{Payload, Runtime};
use crate::wire::{Answer, Proposed, Request};
use conclave_core::command::Command;
use conclave_core::entry::{Caller, Entry, Proposal};
use conclave_core::features;
use conclave_core::ids::RequestId;
use conclave_core::outcome::{Applied, Outcome};
use conclave_core::replica::{Barrier, ProposeError, Unavailable};
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Pause between attempts while there is no leader, unless one appears sooner.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A repeat is not begun with less time than this: even to be refused takes consensus a moment, and an
/// attempt that is cut off leaves open whether it has entered the log.
const TIME_TO_BE_REFUSED: Duration = Duration::from_millis(200);

/// How long a command of the cluster itself may take to be committed before it is proposed again: it can do no harm
/// twice.
const OWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A round of a read barrier that takes longer than this is asked again: its leader may be gone.
pub(crate) const ROUND_TIMEOUT: Duration = Duration::from_secs(1);

impl Inner {
    /// Hands a proposal to the leader until it is answered or the time is over.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        // Who the caller is was judged by a state that may be made up: no command is vouched for by it.
        if self.unconfirmed.is_there() {
            return Err(Unavailable::CatchingUp.into());
        }
        let (begun, leader) = (Instant::now(), self.leader_id());
        let deadline = begun + timeout;
        let mut may_have_entered = false;
        loop {
            if self.is_stuck() {
                return Err(match may_have_entered {
                    true => ProposeError::Unknown,
                    false => Unavailable::Disk.into(),
                });
            }
            match self.propose_once(&proposal, deadline).await {
                Proposed::Applied(applied)
                    if may_have_entered && !applied.outcome.speaks_for_earlier_attempts() =>
                {
                    return Err(ProposeError::Unknown);
                }
                Proposed::Applied(applied) => return Ok(applied),
                Proposed::NotEntered => {}
                Proposed::Unknown => may_have_entered = true,
            }
            if self.is_stopping() || Instant::now() + RETRY_PAUSE + TIME_TO_BE_REFUSED >= deadline {
                self.is_left_waiting(leader, begun);
                return Err(match may_have_entered {
                    true => ProposeError::Unknown,
                    false if self.disk_full.load(Ordering::Relaxed) => Unavailable::Disk.into(),
                    false => Unavailable::NoQuorum.into(),
                });
            }
            self.pause_for_leader().await;
        }
    }

    async fn propose_once(self: &Arc<Self>, proposal: &Proposal, deadline: Instant) -> Proposed {
        if self.leader_id() == Some(self.member_id().0) {
            return self.propose_here(proposal.clone(), deadline).await;
        }
        let Some((leader, node)) = self.leader() else {
            return Proposed::NotEntered;
        };
        let left = deadline.saturating_duration_since(Instant::now());
        if self.above_the_level(&proposal.command).is_some() {
            // Perhaps only this node has not heard of the new level yet.
            let _ = self.barrier(left).await;
        }
        // An older leader could not read it.
        if let Some(refused) = self.above_the_level(&proposal.command) {
            return refused;
        }
        let Some(transport) = self.transport() else {
            return Proposed::NotEntered;
        };
        // The answer is read from this member's own state, and the entry lies beyond the end of its log.
        self.applier.is_wanted(self.log.last_index().unwrap_or(0).saturating_add(1));
        let (transport, target) = (transport.clone(), target_of(leader, &node));
        let request = Request::Propose(Box::new(proposal.clone()));
        // Where the connections live; it ends with whoever asks.
        let mut asked = JoinSet::new();
        let ask = async move { transport.call(target, request, left).await };
        asked.spawn_on(ask, &self.runtime);
        let answer = tokio::select! {
            biased;
            answer = asked.join_next() => match answer {
                Some(Ok(answer)) => answer,
                // A runtime that has gone takes the answer with it.
                _ => return Proposed::Unknown,
            },
            // A leader that is paused would keep us until the end; its successor would not.
            () = self.leader_other_than(leader) => return Proposed::Unknown,
        };
        match answer {
            Ok(Answer::Proposed(proposed)) => proposed,
            Ok(_) | Err(TransportError::NotSent(_) | TransportError::Refused(_)) => {
                Proposed::NotEntered
            }
            Err(TransportError::Lost(_)) => Proposed::Unknown,
        }
    }

    /// Stamps and proposes, as the leader.
    pub(crate) async fn propose_here(&self, proposal: Proposal, deadline: Instant) -> Proposed {
        let Some(raft) = self.raft.get().filter(|_| self.takes_proposals()) else {
            return Proposed::NotEntered;
        };
        if let Some(refused) = self.above_the_level(&proposal.command) {
            return refused;
        }
        // A leader without a time begins nothing; it has one as soon as a majority answers.
        let Some(stamp) = self.now() else {
            return Proposed::NotEntered;
        };
        let payload = Payload::command(Entry { stamp, proposal });
        let proposed = self.groups.propose(raft, payload);
        // Out of time: it may still be committed.
        tokio::time::timeout_at(deadline, proposed).await.unwrap_or(Proposed::Unknown)
    }

    /// The refusal of a command that not all members understand, as far as this node knows.
    fn above_the_level(&self, command: &Command) -> Option<Proposed> {
        let refusal = features::check(command, self.applier.newest().feature_level()).err()?;
        let index = self.applied.borrow().unwrap_or(0);
        let outcome = Outcome::Refused(refusal);
        Some(Proposed::Applied(Applied { index, replayed: false, outcome }))
    }

    /// Proposes a command of the cluster itself, as the leader.
    pub(crate) async fn propose_own(&self, command: Command) -> Proposed {
        let proposal = Proposal {
            caller: Caller::Cluster,
            request: RequestId::NONE,
            request_digest: [0; 32],
            seen_index: None,
            command,
            proof: None,
            source: None,
            reason: None,
        };
        // A sealed leader leaves it to an unsealed one.
        let proposal = match proposal.needs_proof() {
            true => self.seams.seal.prove(proposal).await,
            false => Some(proposal),
        };
        let Some(proposal) = proposal else {
            return Proposed::NotEntered;
        };
        let proposed = self.propose_here(proposal, Instant::now() + OWN_TIMEOUT);
        // The library draws from the seed of the task that calls it.
        Runtime::scope(self.next_seed(), proposed).await
    }

    /// One barrier round: a fresh read index of the leader, or `None` (after a pause).
    pub(crate) async fn read_index(&self) -> Option<Barrier> {
        if Self::skip_round() {
            return self.applied_now();
        }
        self.barrier_rounds.fetch_add(1, Ordering::Relaxed);
        let round = match self.leader() {
            None => None,
            Some((leader, _)) if leader == self.member_id().0 => {
                tokio::time::timeout(ROUND_TIMEOUT, self.read_index_here(None)).await.ok().flatten()
            }
            Some((leader, node)) => {
                let transport = self.transport()?;
                let to = target_of(leader, &node);
                let question = Request::ReadIndex(self.promise.newest());
                let asked = transport.call(to, question, ROUND_TIMEOUT);
                tokio::select! {
                    biased;
                    answer = asked => match answer {
                        Ok(Answer::ReadIndex(barrier)) => Some(self.believed(barrier).await),
                        _ => None,
                    },
                    () = self.leader_other_than(leader) => None,
                }
            }
        };
        if round.is_none() {
            self.pause_for_leader().await;
        }
        round
    }

    fn skip_round() -> bool {
        conclave_core::mutants::Mutant::NoReadBarrier.active()
    }

    fn applied_now(&self) -> Option<Barrier> {
        let index = self.applied.borrow().unwrap_or(0);
        Some(Barrier { index, time: self.time_here() })
    }

    /// Returns when another leader than `leader` is known.
    pub(crate) async fn leader_other_than(&self, leader: u64) {
        let Some(raft) = self.raft.get() else {
            return std::future::pending().await;
        };
        let mut metrics = raft.server_metrics();
        loop {
            let now = metrics.borrow_and_update().current_leader;
            if now.is_some_and(|now| now != leader) {
                return;
            }
            if metrics.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// A short pause, cut short by news of consensus.
    pub(crate) async fn pause_for_leader(&self) {
        let pause = tokio::time::sleep(RETRY_PAUSE);
        match self.raft.get() {
            Some(raft) if self.leader().is_none() => {
                let mut metrics = raft.server_metrics();
                tokio::pin!(pause);
                loop {
                    tokio::select! {
                        () = &mut pause => return,
                        changed = metrics.changed() => {
                            if changed.is_ok() && self.leader().is_some() {
                                return;
                            }
                            if changed.is_err() {
                                return pause.await;
                            }
                        }
                    }
                }
            }
            _ => pause.await,
        }
    }
}
