//! The mutation pipeline: authorize, prepare a command, propose it and read back the outcome.

use super::call_context::{CallContext, IdempotencyKey};
use super::node_context::NodeContext;
use super::proposal_signer::ProposalSigner;
use super::read_point::{AccessTarget, ViewAndTime};
use super::selector::{InstanceSelector, RingSelector, ScopeSelector};
use super::validate::{KeySelector, PrincipalSelector, SubjectSelector};
use crate::approvals::{confirmation, preview};
use crate::error::{ApiError, advice};
use crate::limits::PREPARE_ATTEMPTS;
use conclave_core::access::roles::Action;
use conclave_core::access::{Authenticated, Resource};
use conclave_core::approvals::removal::authority;
use conclave_core::approvals::{own_role, repeated};
use conclave_core::audit::attempt::Attempt;
use conclave_core::audit::client_request::ClientRequestId;
use conclave_core::audit::journal::AuditOutcome;
use conclave_core::codec;
use conclave_core::feature_levels;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RequestId, RingId, TokenId};
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::command::{Command, CommandKind, Scope, Subject};
use conclave_core::machine::dry_run::DryRun;
use conclave_core::machine::entry::{Caller, CredentialRef, Proposal};
use conclave_core::machine::idempotency::stored_response;
use conclave_core::machine::outcome::{Applied, Effect, ObjectKind, Outcome, Refusal};
use conclave_core::ports::platform::{Entropy, random_uuid};
use conclave_core::ports::replica::{ProposeError, Unavailable};
use conclave_core::state::State;
use conclave_formats::Reason;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tracing::Instrument;

/// Builds a mutation's command. A trait object rather than a type parameter, so all mutations share one pipeline.
pub type PrepareCommand<'a> =
    dyn FnMut(&PrepareContext<'_>) -> Result<Command, ApiError> + Send + 'a;

/// A mutating request whose command has not been built yet.
pub struct Mutation<'a> {
    /// The call that requests the change.
    pub call: &'a CallContext,
    /// The request id and digest that identify a retry.
    pub idempotency: IdempotencyKey,
    /// The action that the caller must be permitted to perform.
    pub action: Action,
    /// The object on which the action is performed.
    pub on: AccessTarget<'a>,
}

/// The local state from which a command is prepared. It may be stale: the state machine checks the command again.
pub struct PrepareContext<'a> {
    /// The call that asks for the mutation.
    pub call: &'a CallContext,
    /// The view and time that decisions are based on.
    pub point: &'a ViewAndTime,
    /// The state at or above `point`.
    pub state: State<'a>,
}

impl PrepareContext<'_> {
    /// Resolves a key selector, or fails with `NOT_FOUND`.
    pub fn key(&self, selector: &KeySelector) -> Result<KeyRecord, ApiError> {
        let found = self.point.key(self.call, &self.state, selector);
        found.ok_or_else(|| AccessTarget::Key(selector).missing(self.call))
    }

    /// Resolves an instance selector, or fails with `NOT_FOUND`.
    pub fn instance(&self, selector: &InstanceSelector) -> Result<InstanceId, ApiError> {
        let found = self.point.instance(Some(selector));
        found.ok_or_else(|| AccessTarget::Instance(selector).missing(self.call))
    }

    /// Resolves a key ring selector to its instance and ring ids, or fails with `NOT_FOUND`.
    pub fn ring(&self, selector: &RingSelector) -> Result<(InstanceId, RingId), ApiError> {
        let found = self.point.ring(self.call, &self.state, selector);
        found.ok_or_else(|| AccessTarget::Ring(selector).missing(self.call))
    }

    /// Resolves the key ring into which a key is to move. A name without an instance is in the key's instance.
    pub fn ring_for_key(&self, key: KeyId, selector: &RingSelector) -> Result<RingId, ApiError> {
        let missing = || AccessTarget::Ring(selector).missing(self.call);
        let instance = self.key(&KeySelector::Resolved(key))?.instance;

        let named = selector.split().0;
        if named.is_some() && self.point.instance_of_name(self.call, named) != Some(instance) {
            return Err(
                missing().with_next("a key can only move to a key ring of its own instance")
            );
        }

        let found = ViewAndTime::ring_in(instance, self.call, &self.state, selector);
        found.map(|(_, ring)| ring).ok_or_else(missing)
    }

    /// Resolves a principal selector, or fails with `NOT_FOUND`.
    pub fn principal(&self, selector: &PrincipalSelector) -> Result<PrincipalId, ApiError> {
        self.point.principal(self.call, &self.state, selector)
    }

    /// Resolves the principal or group of a role binding, or fails with `NOT_FOUND`.
    pub fn subject(&self, selector: &SubjectSelector) -> Result<Subject, ApiError> {
        selector.resolve(&self.state, |principal| self.principal(principal))
    }

    /// Resolves a scope selector, or fails with `NOT_FOUND`.
    pub fn scope(&self, selector: &ScopeSelector) -> Result<Scope, ApiError> {
        let found = self.point.scope(self.call, &self.state, selector);
        found.ok_or_else(|| AccessTarget::Scope(selector).missing(self.call))
    }
}

/// The result of a mutation that was committed and applied successfully.
#[derive(Debug)]
pub struct AppliedMutation {
    /// Log index of the entry that had the effect.
    pub index: u64,
    /// Whether this result was replayed from the idempotency table, or names the approval request of an earlier call. A secret
    /// that this call has generated will then never work.
    pub replayed: bool,
    /// The result of the command.
    pub effect: Effect,
}

impl AppliedMutation {
    fn of(Applied { index, replayed, outcome }: Applied) -> Result<Self, Refusal> {
        match outcome {
            Outcome::Done(effect) => Ok(Self { index, replayed, effect }),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    /// Fails if the command is waiting for approval instead of having been executed.
    pub fn executed(self) -> Result<Self, ApiError> {
        match self.effect {
            Effect::Waits { approval } => Err(ApiError::waits(approval)),
            _ => Ok(self),
        }
    }
}

/// Returns the result that the idempotency table holds for this request of `caller`.
fn stored_result(
    state: &State<'_>,
    caller: &Caller,
    idempotency: IdempotencyKey,
) -> Option<Result<AppliedMutation, ApiError>> {
    let first = stored_response(state, caller.principal(), idempotency.id, idempotency.digest)?;
    Some(AppliedMutation::of(Applied { replayed: true, ..first }).map_err(ApiError::from))
}

/// Words the state machine's refusal of a command for its caller.
fn explain_refusal(
    mutation: &Mutation<'_>,
    point: &ViewAndTime,
    kind: CommandKind,
    refusal: Refusal,
) -> ApiError {
    match refusal {
        // The key was purged, or became invisible to the caller, after it was resolved.
        Refusal::NotFound { what: ObjectKind::Key } => mutation.on.missing(mutation.call),
        Refusal::Unaccepted { missing } if mutation.call.is_of_other_product() => {
            ApiError::from(refusal).with_next(advice::for_other_protocols(kind, missing))
        }
        refusal => point.denial_of_command(mutation.call, mutation.on, refusal),
    }
}

/// Prepares the command of a caller whose roles do not permit its action on the mutation's target. Returns `None` unless
/// the command manages a service of the caller's team, asks for a role of its own, or [`authority`] covers it.
fn prepared_without_role(
    mutation: &Mutation<'_>,
    preparation: &PrepareContext<'_>,
    prepare: &mut PrepareCommand<'_>,
) -> Option<Result<(Authenticated, Command), ApiError>> {
    let PrepareContext { call, point, state } = preparation;
    if !authority::can_cover(mutation.action) {
        return None;
    }

    let now_ms = point.now.rights_ms();
    let who = point.authenticate(call).ok()?;
    let held = point.held(&who);
    let command = match prepare(preparation) {
        Ok(command) => command,
        Err(error) => {
            // The error can reveal which names exist.
            let may_know = authority::approver_role(state, &who, now_ms).is_some()
                || (mutation.action == Action::ManagePrincipals
                    && held.scopes(Action::ManagePrincipals).next().is_some());
            return may_know.then_some(Err(error));
        }
    };

    // After the first attempt, the state no longer shows whose a revoked credential was.
    let is_retry = matches!(command, Command::RevokeCredential(_))
        && stored_result(state, who.caller(), mutation.idempotency).is_some();
    // No network rule applies here, or an instance's Manager could shut out those who want to remove that Manager.
    if is_retry || authority::covers(state, &who, &command, now_ms) {
        return Some(Ok((who, command)));
    }

    let on = Resource::of_scope(state, command.scope(state));
    if own_role::is_own(state, &who, &command, now_ms) {
        if call.reason.is_none() || !own_role::may_ask(state, &who, &command, now_ms) {
            return Some(Err(Refusal::SelfGrant.into()));
        }
    } else if held.permit(mutation.action, on).is_err() {
        return None;
    }

    if command.is_stop() {
        call.revokes();
    }
    mutation.on.note(call, Some(on));
    let admitted = on.instance().map_or(Ok(()), |id| point.admit(call, mutation.action, id));
    Some(admitted.map(|()| (who, command)))
}

/// Authorizes, signs and proposes commands that change the replicated state.
pub struct MutationPipeline {
    ctx: Arc<NodeContext>,
    entropy: Arc<dyn Entropy>,
    pub(crate) prover: ProposalSigner,
}

impl MutationPipeline {
    pub(crate) fn new(
        ctx: Arc<NodeContext>,
        entropy: Arc<dyn Entropy>,
        prover: ProposalSigner,
    ) -> Self {
        Self { ctx, entropy, prover }
    }

    /// Runs a mutation like [`MutationPipeline::run_or_wait`], but returns an error if it needs approval first.
    pub async fn run(
        &self,
        mutation: Mutation<'_>,
        prepare: &mut PrepareCommand<'_>,
    ) -> Result<AppliedMutation, ApiError> {
        self.run_or_wait(mutation, prepare).await?.executed()
    }

    /// Authenticates the caller and proposes a command that does its own authorization, such as an approval vote.
    pub async fn decide(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        command: Command,
    ) -> Result<AppliedMutation, ApiError> {
        let who = self.ctx.fresh(call).await?.authenticate(call)?;
        let applied = self.propose(call, idempotency, who.caller().clone(), command).await?;
        Ok(AppliedMutation::of(applied)?)
    }

    /// Runs a mutation; the result may be a pending approval request. `prepare` is called again on newer state if a
    /// concurrent mutation won, or if a refusal may have been caused by stale local state.
    pub async fn run_or_wait(
        &self,
        mutation: Mutation<'_>,
        prepare: &mut PrepareCommand<'_>,
    ) -> Result<AppliedMutation, ApiError> {
        let call = mutation.call;
        call.credential()?;

        // The first attempt saves the read barrier. That is safe because `apply` repeats every check. Only a refusal by
        // this node needs a barrier, since its state may lack a role or a key that has just been created.
        let mut point = self.ctx.local();
        let mut has_passed_barrier = false;
        self.ctx.prepare(call, &point).await;

        for _ in 0..PREPARE_ATTEMPTS {
            match self.authorize_and_prepare(&mutation, &point, prepare) {
                Ok((caller, command)) => {
                    let kind = command.kind();
                    let applied = self.propose(call, mutation.idempotency, caller, command).await?;
                    if applied.outcome != Outcome::Refused(Refusal::Superseded) {
                        return AppliedMutation::of(applied)
                            .map_err(|refusal| explain_refusal(&mutation, &point, kind, refusal));
                    }
                    // The command had no effect and never will, so treat later errors as if it was never proposed.
                    call.set_in_chain(false);
                }
                // A read barrier cannot unseal this node, so retrying is pointless.
                Err(error) if error.reason() == Some(Reason::Sealed) => return Err(error),
                Err(error) if has_passed_barrier && error.reason() == Some(Reason::NotFound) => {
                    return self.remembered(&mutation, &point).unwrap_or(Err(error));
                }
                Err(error) if has_passed_barrier => return Err(error),
                Err(_) => {}
            }

            point = self.ctx.fresh(call).await?;
            has_passed_barrier = true;
        }
        Err(Refusal::Superseded.into())
    }

    /// Returns the stored result for a retry that cannot be prepared because the first attempt removed its target.
    /// Returns `None` if the target still exists, so that the credential, role and seal checks take precedence.
    fn remembered(
        &self,
        mutation: &Mutation<'_>,
        point: &ViewAndTime,
    ) -> Option<Result<AppliedMutation, ApiError>> {
        let who = point.authenticate(mutation.call).ok()?;
        let state = self.ctx.replica().state();
        if point.place(mutation.call, &State(&*state), mutation.on).is_some() {
            return None;
        }
        stored_result(&State(&*state), who.caller(), mutation.idempotency)
    }

    /// Returns the stored result if this cluster-wide request is a retry, and `error` otherwise. For handlers that check
    /// preconditions outside the state machine, which the first attempt may have made false.
    pub async fn replay_or(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        action: Action,
        error: ApiError,
    ) -> Result<AppliedMutation, ApiError> {
        let who = self.ctx.fresh(call).await?.judge(call, action)?;
        let state = self.ctx.replica().state();
        stored_result(&State(&*state), who.caller(), idempotency).unwrap_or(Err(error))?.executed()
    }

    /// Returns the stored result if the request was accepted before and the caller may still make it. For handlers whose
    /// preparation can fail on a retry, because time has passed or the first attempt took effect.
    pub async fn replay(
        &self,
        mutation: &Mutation<'_>,
    ) -> Result<Option<AppliedMutation>, ApiError> {
        let point = self.ctx.fresh(mutation.call).await?;
        Ok(self.replay_at(mutation, &point))
    }

    /// Like [`Self::replay`], for a handler that has just passed a read barrier.
    pub fn replay_at(
        &self,
        mutation: &Mutation<'_>,
        point: &ViewAndTime,
    ) -> Option<AppliedMutation> {
        let Mutation { call, idempotency, action, on } = *mutation;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let who = point.authorize_to_request(call, action, &state, on).ok()?;
        stored_result(&state, who.caller(), idempotency)?.ok()
    }

    fn authorize_and_prepare(
        &self,
        mutation: &Mutation<'_>,
        point: &ViewAndTime,
        prepare: &mut PrepareCommand<'_>,
    ) -> Result<(Caller, Command), ApiError> {
        let state = mutation.call.visible_state(self.ctx.replica().state());
        let Mutation { call, action, on, .. } = *mutation;
        let preparation = PrepareContext { call, point, state: State(&*state) };

        let (who, command) = match point.authorize_to_request(call, action, &preparation.state, on)
        {
            Ok(who) => (who, prepare(&preparation)?),
            Err(denial) => {
                prepared_without_role(mutation, &preparation, prepare).ok_or(denial)??
            }
        };

        debug_assert_eq!(
            command.action(),
            Some(mutation.action),
            "apply judges by the same action"
        );
        Ok((who.caller().clone(), command))
    }

    /// Submits the command of a call, unless the call is a dry run or must be confirmed first.
    async fn propose(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        caller: Caller,
        command: Command,
    ) -> Result<Applied, ApiError> {
        // A stop must work even when the audit files cannot be written. The replicated state has its record.
        if !command.is_stop() {
            self.ctx.can_record()?;
        }
        // A barrier fails soon and without effect, whereas a proposal would wait until its deadline.
        if !matches!(command, Command::Seal(_)) && self.ctx.availability.is_out_of_service() {
            Box::pin(self.ctx.fresh(call)).await?;
        }
        if let Some(dry_run) = &call.options().dry_run {
            return Box::pin(self.execute_dry(dry_run, call, &caller, &command)).await;
        }
        let mut accepted = call.accepted;
        if let Some(user) = &call.options().confirmation {
            let asked = preview::confirm(&self.ctx, call, user, idempotency, (&caller, &command));
            match Box::pin(asked).await? {
                Ok(confirmed) => accepted = confirmed,
                Err(refusal) => {
                    let (index, outcome) =
                        (self.ctx.view.load().index(), Outcome::Refused(refusal));
                    return Ok(Applied { index, replayed: false, outcome });
                }
            }
        }
        if call.confirms_first {
            Box::pin(confirmation::check(&self.ctx, call, idempotency, &caller, &command)).await?;
        }

        let charge = self.charge_without_role(call, &caller, &command)?;
        let _place = match command.is_stop() {
            true => None,
            false => {
                let (bytes, patience) =
                    (codec::encode(&command).len(), call.deadline.remaining() / 2);
                let now_ms = call.deadline.elapsed_ms();
                self.ctx.quota.changes.enter(caller.principal(), bytes, now_ms, patience).await
            }
        };

        // A node of the previous release cannot decode a newer field, so that stays unset below its feature level.
        let IdempotencyKey { id: request, digest: request_digest } = idempotency;
        let proposal = Proposal {
            caller,
            request,
            request_digest,
            seen_index: call.min_index,
            command,
            proof: None,
            source: call.peer.address(),
            reason: self.reason(call),
            client_request: client_request(call, request),
            accepted: accepted
                .stored()
                .filter(|_| self.ctx.view.load().feature_level() >= feature_levels::SAFE_DEFAULTS),
        };
        let recorded_request = proposal.recorded_request();
        let mut result = self.submit_for(call, proposal).await;
        // `apply` has audited a command in the log, so the handler must not record the call again.
        call.set_in_chain(result.as_ref().is_ok_and(is_logged));

        if let (Some(who), Ok(Applied { outcome: Outcome::Done(_), .. })) = (charge, &result) {
            self.ctx.quota.refund_without_role(&who, call.deadline.elapsed_ms());
        }
        // A repeated call gets the approval request of the first, which holds that call's secrets and not this one's.
        if let Ok(applied) = &mut result
            && let Outcome::Done(Effect::Waits { approval }) = applied.outcome
        {
            applied.replayed |= !repeated::was_opened_by(approval, applied.index, recorded_request);
        }

        result.map_err(|error| match error {
            ProposeError::Unknown => ApiError::from(error).with("request_id", request.to_string()),
            ProposeError::Unavailable(cause) => self.ctx.availability.refusal(cause),
        })
    }

    /// Limits the commands with which any token holder could fill the disks. Returns the charge to refund after a success,
    /// if that uses something up, as a vote does.
    fn charge_without_role(
        &self,
        call: &CallContext,
        caller: &Caller,
        command: &Command,
    ) -> Result<Option<(PrincipalId, Option<TokenId>)>, ApiError> {
        if !command.needs_no_role() {
            return Ok(None);
        }

        let renewed = match (command, caller) {
            (
                Command::RenewToken(_),
                Caller::Principal { credential: CredentialRef::Token(id), .. },
            ) => Some(*id),
            _ => None,
        };
        let who = (caller.principal(), renewed);
        self.ctx.quota.count_without_role(who, call.deadline.elapsed_ms())?;
        Ok((!matches!(command, Command::RenewToken(_) | Command::SignIn(_))).then_some(who))
    }

    /// Returns the outcome that a command would have. A dry run opens no approval request, so that error names none.
    pub(crate) async fn execute_dry(
        &self,
        dry_run: &DryRun,
        call: &CallContext,
        caller: &Caller,
        command: &Command,
    ) -> Result<Applied, ApiError> {
        let now = self.ctx.fresh(call).await?.now;
        let state = self.ctx.replica().state();
        let outcome = match dry_run.execute(&*state, now, caller, command, call.accepted) {
            Ok(Effect::Waits { .. }) => {
                let message = format!("{} needs approval", command.name());
                let next = "make this change in a request of its own";
                return Err(ApiError::new(Reason::ApprovalRequired, message, next));
            }
            result => result.map_or_else(Outcome::Refused, Outcome::Done),
        };
        Ok(Applied { index: state.applied_index(), replayed: false, outcome })
    }

    /// Proposes a command on the node's own behalf. It gets a fresh request id, since no client will retry it.
    pub(crate) async fn propose_own(
        &self,
        caller: Caller,
        command: Command,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        self.propose_from(None, None, caller, command, timeout).await
    }

    /// Proposes a command with a fresh request id, on behalf of a call that has no request id of its own.
    pub(crate) async fn propose_for(
        &self,
        call: &CallContext,
        caller: Caller,
        command: Command,
    ) -> Result<Applied, ProposeError> {
        let proposal = self.proposal_with_fresh_id(call.peer.address(), caller, command);
        let (reason, client_request) = (self.reason(call), client_request(call, proposal.request));
        let proposal = Proposal { reason, client_request, ..proposal };
        let result = self.submit_for(call, proposal).await;
        call.set_in_chain(result.as_ref().is_ok_and(is_logged));
        result
    }

    /// Proposes a command with a fresh request id, when only the caller's address and reason are available.
    pub(crate) async fn propose_from(
        &self,
        source: Option<IpAddr>,
        reason: Option<String>,
        caller: Caller,
        command: Command,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        let proposal = Proposal { reason, ..self.proposal_with_fresh_id(source, caller, command) };
        self.submit(proposal, timeout).await
    }

    /// Builds a proposal with a fresh random request id.
    fn proposal_with_fresh_id(
        &self,
        source: Option<IpAddr>,
        caller: Caller,
        command: Command,
    ) -> Proposal {
        Proposal {
            caller,
            request: RequestId(random_uuid(&*self.entropy)),
            request_digest: [0; 32],
            seen_index: None,
            command,
            proof: None,
            source,
            reason: None,
            client_request: None,
            accepted: None,
        }
    }

    /// Returns the caller's justification. The audit record of an unseal of an older release's data does not keep it.
    pub(crate) fn reason(&self, call: &CallContext) -> Option<String> {
        let reason = call.reason.clone()?;
        if self.ctx.view.load().feature_level() >= feature_levels::COMPLETE_RECORDS {
            call.note_recordable_reason();
        }
        Some(reason)
    }

    /// Submits the proposal of a call. If the node goes out of service meanwhile, a front end's call ends with an unknown
    /// outcome. A native caller has chosen its deadline, and may still learn that the proposal had no effect.
    async fn submit_for(
        &self,
        call: &CallContext,
        proposal: Proposal,
    ) -> Result<Applied, ProposeError> {
        let mut proposed = std::pin::pin!(self.submit(proposal, call.deadline.remaining()));
        match self.ctx.availability.unless_out_of_service(&mut proposed).await {
            Ok(result) => result,
            Err(_) if call.attempt.is_some() => Err(ProposeError::Unknown),
            Err(_) => proposed.await,
        }
    }

    /// Submits a proposal to the cluster, and records its outcome and latency in the metrics.
    async fn submit(&self, proposal: Proposal, timeout: Duration) -> Result<Applied, ProposeError> {
        let name = proposal.command.name();
        let begun = Instant::now();

        // Never the command's fields, which can hold wrapped keys and credentials.
        let span = tracing::debug_span!("command", command = %name, request_id = %proposal.request);
        let result = self.sign_and_propose(proposal, timeout).instrument(span.clone()).await;

        let verdict = match &result {
            Ok(Applied { outcome: Outcome::Done(_), .. }) => AuditOutcome::Ok,
            Ok(Applied { outcome: Outcome::Refused(_), .. }) => AuditOutcome::Refused,
            Err(_) => AuditOutcome::Failed,
        };
        self.ctx.metrics.command(name, verdict, begun.elapsed());
        span.in_scope(|| {
            let log_index = result.as_ref().ok().map(|applied| applied.index);
            tracing::debug!(?verdict, log_index, elapsed = ?begun.elapsed(), "command finished");
        });
        result
    }

    /// Signs and submits a proposal. If it is refused because it was signed from stale state, waits for a read barrier
    /// and retries once.
    async fn sign_and_propose(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Applied, ProposeError> {
        let mut is_retry = false;
        loop {
            // Invariant 15: only an unsealed node has the command key.
            let signed = self.prover.prove(proposal.clone()).await.ok_or(Unavailable::Sealed)?;
            let applied = self.ctx.replica().propose(signed, timeout).await?;

            let was_stale = match &applied.outcome {
                Outcome::Refused(Refusal::NotProven) => true,
                // If the client sent no index, the stale index is the one that signing filled in.
                Outcome::Refused(Refusal::RequestTooOld { .. }) => proposal.seen_index.is_none(),
                _ => false,
            };
            if !was_stale || is_retry {
                return Ok(applied);
            }
            is_retry = true;
            self.ctx.barrier(timeout).await?;
        }
    }
}

/// Returns how the client knows its request, unless the idempotency key `request` says all of that.
fn client_request(call: &CallContext, request: RequestId) -> Option<Box<ClientRequestId>> {
    let operation = call.attempt.as_ref().and_then(Attempt::operation);
    let known = ClientRequestId {
        operation: operation.map(|operation| operation.name.to_owned()),
        ..call.client_request().unwrap_or_else(|| request.0.into())
    };
    (known.id != request || known.operation.is_some()).then(|| Box::new(known))
}

/// Returns the internal error for an effect that does not match the proposed command.
pub fn unexpected_effect() -> ApiError {
    ApiError::alarm("a command returned an unexpected result")
}

/// Returns whether the command entered the log. One above the cluster's feature level is refused before that.
fn is_logged(applied: &Applied) -> bool {
    !matches!(applied.outcome, Outcome::Refused(Refusal::FeatureLevel { .. }))
}
