//! The way of a mutation: authorize, prepare a command, propose, and read back what it came to.

use crate::call::{Asked, Call};
use crate::error::ApiError;
use crate::gate::Gate;
use crate::limits::PREPARE_ATTEMPTS;
use crate::prover::Prover;
use crate::read_point::{ReadPoint, Target};
use crate::validate::{InstanceSelector, KeySelector, RingSelector, ScopeSelector};
use conclave_core::command::{Command, Scope};
use conclave_core::entry::{Caller, Proposal};
use conclave_core::features;
use conclave_core::ids::{InstanceId, RequestId, RingId};
use conclave_core::journal::Verdict;
use conclave_core::model::KeyRecord;
use conclave_core::outcome::{Applied, Effect, ObjectKind, Outcome, Refusal};
use conclave_core::replica::{ProposeError, Unavailable};
use conclave_core::request_memory;
use conclave_core::roles::Action;
use conclave_core::seams::{Entropy, random_uuid};
use conclave_core::state::State;
use conclave_formats::Reason;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Makes the command of a mutation. One way of all mutations serves all of them, so it is no type parameter.
pub(crate) type Prepare<'a> = dyn FnMut(&Basis<'_>) -> Result<Command, ApiError> + Send + 'a;

/// A mutation before it is prepared.
pub(crate) struct Mutation<'a> {
    pub(crate) call: &'a Call,
    pub(crate) asked: Asked,
    /// What the caller must be permitted to do …
    pub(crate) action: Action,
    /// … and on what.
    pub(crate) on: Target<'a>,
}

/// From what a command is prepared. Only a hint: apply judges again.
pub(crate) struct Basis<'a> {
    pub(crate) call: &'a Call,
    pub(crate) point: &'a ReadPoint,
    pub(crate) state: State<'a>,
}

impl Basis<'_> {
    /// The key that is named.
    pub(crate) fn key(&self, selector: &KeySelector) -> Result<KeyRecord, ApiError> {
        let found = self.point.key(self.call, &self.state, selector);
        found.ok_or_else(|| Target::Key(selector).missing(self.call))
    }

    /// The instance that is named.
    pub(crate) fn instance(&self, selector: &InstanceSelector) -> Result<InstanceId, ApiError> {
        let found = self.point.instance(Some(selector));
        found.ok_or_else(|| Target::Instance(selector).missing(self.call))
    }

    /// The key ring that is named, with its instance.
    pub(crate) fn ring(&self, selector: &RingSelector) -> Result<(InstanceId, RingId), ApiError> {
        let found = self.point.ring(self.call, &self.state, selector);
        found.ok_or_else(|| Target::Ring(selector).missing(self.call))
    }

    /// The scope that is named.
    pub(crate) fn scope(&self, selector: &ScopeSelector) -> Result<Scope, ApiError> {
        let found = self.point.scope(self.call, &self.state, selector);
        found.ok_or_else(|| Target::Scope(selector).missing(self.call))
    }
}

/// A mutation that has happened.
#[derive(Debug)]
pub(crate) struct Done {
    /// Log index of the entry that had the effect.
    pub(crate) index: u64,
    /// Whether this is the remembered answer of an earlier request.
    pub(crate) replayed: bool,
    pub(crate) effect: Effect,
}

/// The way of changes into the replicated state.
pub(crate) struct Mutations {
    gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    pub(crate) prover: Prover,
}

impl Mutations {
    pub(crate) fn new(gate: Arc<Gate>, entropy: Arc<dyn Entropy>, prover: Prover) -> Mutations {
        Mutations { gate, entropy, prover }
    }

    /// Runs a mutation, see [`Mutations::run_or_wait`]. If others must agree first, that is an error.
    pub(crate) async fn run(
        &self,
        mutation: Mutation<'_>,
        prepare: &mut Prepare<'_>,
    ) -> Result<Done, ApiError> {
        match self.run_or_wait(mutation, prepare).await? {
            Done { effect: Effect::Waits { approval }, .. } => Err(ApiError::waits(approval)),
            done => Ok(done),
        }
    }

    /// Gives a decision on what somebody else has asked for: whether the caller may is judged by the command itself.
    pub(crate) async fn decide(
        &self,
        call: &Call,
        asked: Asked,
        command: Command,
    ) -> Result<Done, ApiError> {
        let who = self.gate.fresh(call).await?.authenticate(call)?;
        let Applied { index, replayed, outcome } =
            self.propose(call, asked, who.caller().clone(), command).await?;
        match outcome {
            Outcome::Done(effect) => Ok(Done { index, replayed, effect }),
            Outcome::Refused(refusal) => Err(refusal.into()),
        }
    }

    /// Runs a mutation. `prepare` is called again with a newer basis when another mutation came
    /// first or the local state was too old to say no.
    pub(crate) async fn run_or_wait(
        &self,
        mutation: Mutation<'_>,
        prepare: &mut Prepare<'_>,
    ) -> Result<Done, ApiError> {
        mutation.call.credential()?;
        let mut point = self.gate.local();
        self.gate.prepare(mutation.call, &point).await;
        let mut is_fresh = false;
        for _ in 0..PREPARE_ATTEMPTS {
            let (caller, command) = match self.prepared(&mutation, &point, prepare) {
                Ok(prepared) => prepared,
                // A sealed node stays sealed whatever the others know.
                Err(error) if error.reason() == Some(Reason::Sealed) => return Err(error),
                Err(error) if is_fresh && error.reason() == Some(Reason::NotFound) => {
                    return self.remembered(&mutation, &point).unwrap_or(Err(error));
                }
                Err(error) if is_fresh => return Err(error),
                Err(_) => {
                    point = self.gate.fresh(mutation.call).await?;
                    is_fresh = true;
                    continue;
                }
            };
            match self.propose(mutation.call, mutation.asked, caller, command).await? {
                // Nothing has happened, nor will: an error from here on is as good as one at first.
                Applied { outcome: Outcome::Refused(Refusal::Superseded), .. } => {
                    mutation.call.set_in_chain(false);
                    point = self.gate.fresh(mutation.call).await?;
                    is_fresh = true;
                }
                // Gone, or out of sight, since it was named.
                Applied {
                    outcome: Outcome::Refused(Refusal::NotFound { what: ObjectKind::Key }),
                    ..
                } => {
                    return Err(mutation.on.missing(mutation.call));
                }
                Applied { outcome: Outcome::Refused(refusal), .. } => return Err(refusal.into()),
                Applied { outcome: Outcome::Done(effect), index, replayed } => {
                    return Ok(Done { index, replayed, effect });
                }
            }
        }
        Err(Refusal::Superseded.into())
    }

    /// The first answer of a request that cannot be prepared any more, because it has removed what it
    /// is about. Where that is still there, credential, role and seal of the node come first.
    fn remembered(
        &self,
        mutation: &Mutation<'_>,
        point: &ReadPoint,
    ) -> Option<Result<Done, ApiError>> {
        let who = point.authenticate(mutation.call).ok()?;
        let state = self.gate.replica().state();
        if point.place(mutation.call, &State(&*state), mutation.on).is_some() {
            return None;
        }
        let principal = who.caller().principal();
        let first = request_memory::first_answer(
            &State(&*state),
            principal,
            mutation.asked.id,
            mutation.asked.digest,
        )?;
        Some(match first.outcome {
            Outcome::Done(effect) => Ok(Done { index: first.index, replayed: true, effect }),
            Outcome::Refused(refusal) => Err(refusal.into()),
        })
    }

    fn prepared(
        &self,
        mutation: &Mutation<'_>,
        point: &ReadPoint,
        prepare: &mut Prepare<'_>,
    ) -> Result<(Caller, Command), ApiError> {
        let state = self.gate.replica().state();
        let who =
            point.judge_to_ask(mutation.call, mutation.action, &State(&*state), mutation.on)?;
        let command = prepare(&Basis { call: mutation.call, point, state: State(&*state) })?;
        debug_assert_eq!(
            command.action(),
            Some(mutation.action),
            "apply judges by the same action"
        );
        Ok((who.caller().clone(), command))
    }

    async fn propose(
        &self,
        call: &Call,
        asked: Asked,
        caller: Caller,
        command: Command,
    ) -> Result<Applied, ApiError> {
        // Nothing is in the way of whoever wants to stop everything.
        if !matches!(command, Command::Seal(_)) {
            self.gate.can_record()?;
        }
        let Asked { id: request, digest: request_digest } = asked;
        let proposal = Proposal {
            caller,
            request,
            request_digest,
            seen_index: call.min_index,
            command,
            proof: None,
            source: self.recordable(call.peer.address()),
            reason: self.reason(call),
        };
        let answer = self.give(proposal, call.deadline.remaining()).await;
        call.set_in_chain(answer.as_ref().is_ok_and(is_logged));
        answer.map_err(|error| match error {
            ProposeError::Unknown => ApiError::from(error).with("request_id", request.to_string()),
            ProposeError::Unavailable(_) => error.into(),
        })
    }

    /// Proposes a command of the node itself: its request id is fresh, since nobody repeats it.
    pub(crate) async fn propose_own(
        &self,
        caller: Caller,
        command: Command,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        self.propose_from(None, caller, command, timeout).await
    }

    /// The same for a command that a call without a request id causes.
    pub(crate) async fn propose_for(
        &self,
        call: &Call,
        caller: Caller,
        command: Command,
    ) -> Result<Applied, ProposeError> {
        let proposal = self.unrepeated(call.peer.address(), caller, command);
        let proposal = Proposal { reason: self.reason(call), ..proposal };
        let answer = self.give(proposal, call.deadline.remaining()).await;
        call.set_in_chain(answer.as_ref().is_ok_and(is_logged));
        answer
    }

    /// The same where only the caller's address is at hand.
    pub(crate) async fn propose_from(
        &self,
        source: Option<IpAddr>,
        caller: Caller,
        command: Command,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        self.give(self.unrepeated(source, caller, command), timeout).await
    }

    /// A proposal with a fresh request id.
    fn unrepeated(&self, source: Option<IpAddr>, caller: Caller, command: Command) -> Proposal {
        Proposal {
            caller,
            request: RequestId(random_uuid(&*self.entropy)),
            request_digest: [0; 32],
            seen_index: None,
            command,
            proof: None,
            source: self.recordable(source),
            reason: None,
        }
    }

    /// The reason of a call, unless members of an older release would refuse an entry that has one.
    fn reason(&self, call: &Call) -> Option<String> {
        let level = || self.gate.view.load().feature_level();
        call.reason.clone().filter(|_| level() >= features::APPROVAL_REASONS)
    }

    /// The address, unless members of an older release would refuse an entry that has one.
    fn recordable(&self, source: Option<IpAddr>) -> Option<IpAddr> {
        source.filter(|_| self.gate.view.load().feature_level() >= features::AUDIT_SOURCES)
    }

    /// Hands a proposal to the cluster, and counts what became of it.
    async fn give(&self, proposal: Proposal, timeout: Duration) -> Result<Applied, ProposeError> {
        let (name, begun) = (proposal.command.name(), Instant::now());
        let answer = self.give_proven(proposal, timeout).await;
        let verdict = match &answer {
            Ok(Applied { outcome: Outcome::Done(_), .. }) => Verdict::Ok,
            Ok(Applied { outcome: Outcome::Refused(_), .. }) => Verdict::Refused,
            Err(_) => Verdict::Failed,
        };
        self.gate.metrics.command(name, verdict, begun.elapsed());
        answer
    }

    /// Proves a proposal and hands it to the cluster. What this node knew when it proved it can have been too old: then
    /// once more.
    async fn give_proven(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        let mut is_again = false;
        loop {
            let proven = self.prover.prove(proposal.clone()).await.ok_or(Unavailable::Sealed)?;
            let applied = self.gate.replica().propose(proven, timeout).await?;
            let was_old = match &applied.outcome {
                Outcome::Refused(Refusal::NotProven) => true,
                // The client has given no index: it is that of the proof.
                Outcome::Refused(Refusal::RequestTooOld { .. }) => proposal.seen_index.is_none(),
                _ => false,
            };
            if !was_old || std::mem::replace(&mut is_again, true) {
                return Ok(applied);
            }
            self.gate.barrier(timeout).await?;
        }
    }
}

/// The state machine answered with something that does not belong to the command.
pub(crate) fn unexpected_effect() -> ApiError {
    ApiError::alarm("the effect of a command is not one that it can have")
}

/// A command above the cluster's feature level is refused before it enters the log.
fn is_logged(applied: &Applied) -> bool {
    !matches!(applied.outcome, Outcome::Refused(Refusal::FeatureLevel { .. }))
}

#[cfg(test)]
mod tests;
