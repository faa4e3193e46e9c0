//! Submits proposals to the leader, forwarding them if needed, and retries until there is a result or time runs out.
//!
//! Retrying is safe because the state machine deduplicates by request id. Callers must still learn whether an attempt
//! without a response may have entered the log: a later attempt can be rejected for a reason that says nothing about
//! the earlier one.

use crate::adapter::types::{LogPayload, SeededRuntime};
use crate::node::RaftNodeState;
use crate::transport::messages::{PeerRequest, PeerResponse, ProposalOutcome};
use crate::transport::{TransportError, target_of};
use conclave_core::feature_levels;
use conclave_core::ids::RequestId;
use conclave_core::machine::command::Command;
use conclave_core::machine::entry::{Caller, Entry, Proposal};
use conclave_core::machine::outcome::{Applied, Outcome};
use conclave_core::ports::replica::{Barrier, ProposeError, Unavailable};
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Pause between attempts while there is no leader, unless one appears sooner.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Minimum time that must remain for a retry. Even a rejection takes a moment, and an attempt that times out leaves it
/// unknown whether the proposal entered the log.
const MIN_TIME_FOR_RETRY: Duration = Duration::from_millis(200);

/// Timeout for committing an internal command. Such commands are safe to apply twice, so they can be proposed again
/// afterwards.
const INTERNAL_COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for one read barrier round. The round is then retried, since the leader may have failed.
pub(crate) const ROUND_TIMEOUT: Duration = Duration::from_secs(1);

impl RaftNodeState {
    /// Submits a proposal to the leader, retrying until there is a result or `timeout` expires.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        // The caller was authenticated against an unconfirmed snapshot, which may be forged: do not propose.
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
                ProposalOutcome::Applied(applied)
                    if may_have_entered && !applied.outcome.covers_earlier_attempts() =>
                {
                    return Err(ProposeError::Unknown);
                }
                ProposalOutcome::Applied(applied) => return Ok(applied),
                ProposalOutcome::NotEntered => {}
                ProposalOutcome::Unknown => may_have_entered = true,
            }
            if self.is_stopping() || Instant::now() + RETRY_PAUSE + MIN_TIME_FOR_RETRY >= deadline {
                self.report_unresponsive_leader(leader, begun);
                return Err(match may_have_entered {
                    true => ProposeError::Unknown,
                    false if self.disk_full.load(Ordering::Relaxed) => Unavailable::Disk.into(),
                    false => Unavailable::NoQuorum.into(),
                });
            }
            self.pause_for_leader().await;
        }
    }

    async fn propose_once(
        self: &Arc<Self>,
        proposal: &Proposal,
        deadline: Instant,
    ) -> ProposalOutcome {
        if self.leader_id() == Some(self.member_id().0) {
            return self.propose_here(proposal.clone(), deadline).await;
        }
        let Some((leader, node)) = self.leader() else {
            return ProposalOutcome::NotEntered;
        };
        let left = deadline.saturating_duration_since(Instant::now());
        if self.feature_level_refusal(&proposal.command).is_some() {
            // Catch up first: this node may just not have applied the new feature level yet.
            let _ = self.barrier(left).await;
        }
        // Do not forward a command above the feature level: a leader on an older release could not decode it.
        if let Some(refused) = self.feature_level_refusal(&proposal.command) {
            return refused;
        }
        let Some(transport) = self.transport() else {
            return ProposalOutcome::NotEntered;
        };
        // Apply the new entry without delay: the response is built from this member's own state.
        self.applier.is_wanted(self.log.last_index().unwrap_or(0).saturating_add(1));
        let (transport, target) = (transport.clone(), target_of(leader, &node));
        let request = PeerRequest::Propose(Box::new(proposal.clone()));
        // Run on the Raft runtime, which owns the connections. Dropping the `JoinSet` cancels the request.
        let mut asked = JoinSet::new();
        let ask = async move { transport.call(target, request, left).await };
        asked.spawn_on(ask, &self.runtime);
        let answer = tokio::select! {
            biased;
            answer = asked.join_next() => match answer {
                Some(Ok(answer)) => answer,
                // The runtime has shut down, so the outcome is unknown.
                _ => return ProposalOutcome::Unknown,
            },
            // Stop waiting when the leader changes: a paused leader would block the request until its deadline.
            () = self.leader_other_than(leader) => return ProposalOutcome::Unknown,
        };
        match answer {
            Ok(PeerResponse::Proposed(proposed)) => proposed,
            Ok(_) | Err(TransportError::NotSent(_) | TransportError::Refused(_)) => {
                ProposalOutcome::NotEntered
            }
            Err(TransportError::Lost(_)) => ProposalOutcome::Unknown,
        }
    }

    /// On the leader, stamps the proposal with cluster time and submits it to Raft.
    pub(crate) async fn propose_here(
        &self,
        proposal: Proposal,
        deadline: Instant,
    ) -> ProposalOutcome {
        let Some(raft) = self.raft.get().filter(|_| self.accepts_proposals()) else {
            return ProposalOutcome::NotEntered;
        };
        if let Some(refused) = self.feature_level_refusal(&proposal.command) {
            return refused;
        }
        // A leader cannot propose until it knows cluster time, which needs clock readings from a majority.
        let Some(stamp) = self.now() else {
            return ProposalOutcome::NotEntered;
        };
        let payload = LogPayload::command(Entry { stamp, proposal });
        let proposed = self.groups.propose(raft, payload);
        // After a timeout the outcome is unknown: the entry may still be committed.
        tokio::time::timeout_at(deadline, proposed).await.unwrap_or(ProposalOutcome::Unknown)
    }

    /// Returns a refusal if the command needs a higher feature level than the one this node has applied.
    fn feature_level_refusal(&self, command: &Command) -> Option<ProposalOutcome> {
        let refusal =
            feature_levels::check(command, self.applier.newest().feature_level()).err()?;
        let index = self.applied.borrow().unwrap_or(0);
        let outcome = Outcome::Refused(refusal);
        Some(ProposalOutcome::Applied(Applied { index, replayed: false, outcome }))
    }

    /// On the leader, proposes an internal command: one issued by the cluster itself rather than by a client.
    pub(crate) async fn propose_internal(&self, command: Command) -> ProposalOutcome {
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
        // A sealed leader cannot sign the command, and leaves it to an unsealed leader.
        let proposal = match proposal.needs_proof() {
            true => self.seams.seal.prove(proposal).await,
            false => Some(proposal),
        };
        let Some(proposal) = proposal else {
            return ProposalOutcome::NotEntered;
        };
        let proposed = self.propose_here(proposal, Instant::now() + INTERNAL_COMMAND_TIMEOUT);
        // openraft takes its random numbers from the seed of the calling task.
        SeededRuntime::scope(self.next_seed(), proposed).await
    }

    /// Runs one ReadIndex round against the leader. On failure, pauses briefly and returns `None`.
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
                let question = PeerRequest::ReadIndex(self.promise.newest());
                let asked = transport.call(to, question, ROUND_TIMEOUT);
                tokio::select! {
                    biased;
                    answer = asked => match answer {
                        Ok(PeerResponse::ReadIndex(barrier)) => Some(self.believed(barrier).await),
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

    /// Sleeps briefly before a retry. If no leader is known, returns as soon as one appears.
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
