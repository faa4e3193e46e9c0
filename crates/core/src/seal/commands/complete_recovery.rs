//! Completing a custodian recovery whose public delay has passed without a veto.

use super::CompleteRecovery;
use crate::access::grant::{Grant, Subject};
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::roles::Role;
use crate::approvals::commands::approve::check_executable;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{ApprovalId, PrincipalId, TokenId};
use crate::keys::history::{CustodianRecoveryStatus, EventKind};
use crate::limits;
use crate::machine::prelude::*;
use crate::mutants::Mutant;
use crate::seal::recovery_facts::{self, RecoveryStage};
use crate::seal::recovery_model::RecoveryGoal;
use crate::seal::{self, custodian_recovery};
use std::collections::BTreeSet;

impl CommandRules for CompleteRecovery {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::CompleteRecovery)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { recovery: record.since(1, seal::facts::CEREMONY, recovery) } = self);
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::confirmed(step.state)?;
        let delayed =
            seal.delayed_recovery().filter(|(delayed, _)| delayed.goal.id() == self.recovery);
        let recovery = match delayed {
            Some((due, due_ms)) if step.now_ms > due_ms || Mutant::RecoversAtOnce.active() => due,
            _ => return Err(Refusal::NotDue),
        };

        let goal = recovery.goal;
        let done = match goal {
            RecoveryGoal::Admin { token, hash } => add_admin(step, token, hash)?,
            RecoveryGoal::Approval(request) => approve_by_recovery(step, request)?,
            RecoveryGoal::Appointment(id) => {
                step.check_clock_confirmed().map_err(|_| Refusal::NotDue)?;
                let due = recovery.appointment.as_ref();
                let is_done =
                    due.is_some_and(|appointment| appointment.complete(step, who).is_ok());
                is_done.then_some(Effect::Ceremony(id))
            }
        };

        let (news, stage) = if done.is_some() {
            (CustodianRecoveryStatus::Done, RecoveryStage::Completed)
        } else {
            (CustodianRecoveryStatus::Stopped, RecoveryStage::Failed)
        };
        recovery_facts::record_end(step, &seal, recovery, stage);
        step.announce(None, EventKind::Recovery { goal, news });

        seal.recoveries = None;
        step.state.put_seal(&seal);
        Ok(done.unwrap_or(Effect::Ceremony(self.recovery)))
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::AsRequested
    }
}

/// Creates a new Administrator. An existing principal could have other roles, or credentials held by someone else.
fn add_admin(
    step: &mut ApplyContext,
    token: TokenId,
    hash: [u8; 32],
) -> Result<Option<Effect>, Refusal> {
    if step.read().token(token).is_some() {
        return Ok(None);
    }
    let (now_ms, since) = (step.time.rights_ms(), step.since());
    let mut form = CanonicalHasher::new("conclave recovered admin v1");
    let principal = PrincipalId(form.number(step.index).number(now_ms).bytes(&hash).id());
    let name = format!("recovery-{:08x}", principal.0.as_fields().0);
    if step.read().principal_named(&name).is_some() {
        return Err(Refusal::Superseded);
    }
    let until_ms = Some(now_ms.saturating_add(limits::RECOVERED_ADMIN_MS));
    step.state.put_principal(&PrincipalRecord {
        id: principal,
        name,
        disabled: false,
        groups: BTreeSet::new(),
        certificate: None,
        tokens: 1,
        since,
        credentials: None,
        mail: None,
        until_ms,
        joined: None,
        home_rings: None,
        home_instance: None,
        instance: None,
        suspended: None,
        disabled_at: None,
        suspended_at: None,
    });
    step.state.put_token(&TokenRecord {
        id: token,
        principal,
        hash,
        created_at_ms: now_ms,
        expires_at_ms: until_ms,
        revoked: false,
        over_ms: None,
        bound_certificate: None,
        session: None,
        since,
        former: None,
        inherited: None,
        extended_from_ms: None,
        access_key: None,
        max_expires_at_ms: None,
        renewal: None,
    });
    // The binding does not expire, so requests made during the principal's one-hour life can be approved later.
    let (role, subject) = (Role::Administrator, Subject::Principal(principal));
    let grant = Grant { role, subject, scope: Scope::Cluster, source: None };
    step.state.put_binding(&BindingRecord {
        id: form.text("binding").id(),
        grant,
        until_ms: None,
        since,
        restriction: None,
    });

    step.record_result("principal", &principal);
    step.record_result("role", &role.to_string());
    step.record_result("token", &token);
    step.record_result("until_ms", &until_ms);
    Ok(Some(Effect::Principal(principal)))
}

/// Marks a request as approved by custodians. It then executes as after a final approval, with all checks repeated.
fn approve_by_recovery(
    step: &mut ApplyContext,
    approval: ApprovalId,
) -> Result<Option<Effect>, Refusal> {
    if let Some(Scope::Key(key)) = step.read().approval(approval).map(|request| request.scope) {
        step.settle(key);
    }
    let Ok(mut request) = custodian_recovery::open_request(step, approval) else { return Ok(None) };
    check_executable(step, &request).map_err(|_| Refusal::NotDue)?;
    request.recovered_at_ms = Some(step.now_ms);
    step.state.put_approval(&request);
    // Keep the request alive so that the requester has time to perform a granted key use.
    custodian_recovery::hold(step, request, limits::DAY_MS);
    Ok(Some(Effect::Approval { approval, complete: true }))
}
