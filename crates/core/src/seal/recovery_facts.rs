//! The audit facts of a custodian recovery.

use super::appointment::{Appointee, Appointment};
use super::facts;
use super::model::SealRecord;
use super::recovery_model::{Recovery, RecoveryGoal};
use crate::access::Resource;
use crate::approvals::signing::SigningKey;
use crate::audit::attributes::AuditFacts;
use crate::audit::fact_value::join_list;
use crate::limits;
use crate::machine::prelude::*;

/// The kind of recovery: `admin`, `approval` or `appointment`.
pub const GOAL: &str = "goal";
/// The ID of the approval request whose missing approvals the recovery replaces.
pub const OVERRIDES: &str = "overrides";
/// The [`RecoveryStage`] after the command.
pub const STAGE: &str = "stage";
/// The reason of the custodian who started the recovery.
pub const REASON: &str = "recovery_reason";
/// The names of the appointees, as a list.
pub const APPOINTS: &str = "appoints";

/// How far a recovery has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStage {
    /// Too few custodians have signed.
    Signing,
    /// The public delay is running.
    Delayed,
    /// A Manager or a threshold of custodians has stopped it.
    Stopped,
    /// It has taken effect. The record of an overridden request says whether that command succeeded.
    Completed,
    /// The delay has passed, but the goal was no longer possible.
    Failed,
}

impl RecoveryStage {
    /// The value of the fact [`STAGE`].
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Signing => "signing",
            Self::Delayed => "delayed",
            Self::Stopped => "stopped",
            Self::Completed => "completed",
            Self::Failed => "failed",
        }
    }

    /// Parses the output of [`Self::as_str`].
    pub fn parse(text: &str) -> Option<Self> {
        let all = [Self::Signing, Self::Delayed, Self::Stopped, Self::Completed, Self::Failed];
        all.into_iter().find(|stage| stage.as_str() == text)
    }

    fn of_running(recovery: &Recovery) -> Self {
        if recovery.due_at_ms.is_some() { Self::Delayed } else { Self::Signing }
    }
}

/// Returns the facts that every successful command on a recovery records. They name no key, so that a purge leaves them.
fn of(step: &ApplyContext, recovery: &Recovery, stage: RecoveryStage) -> AuditFacts {
    let state = step.read();
    let appointment = recovery.appointment.as_ref();
    let request = if let RecoveryGoal::Approval(id) = recovery.goal { Some(id) } else { None };

    let scope = match request {
        Some(id) => state.approval(id).map(|request| request.scope),
        None => appointment.and_then(|appointment| appointment.scope(&state).ok()),
    };
    let instance = scope.and_then(|scope| Resource::of_scope(&state, scope).instance());
    let names =
        |appointment: &Appointment| join_list(appointment.appointees.iter().map(|new| &new.name));

    AuditFacts::one(GOAL, recovery.goal.kind())
        .and(STAGE, stage.as_str())
        .and_some(OVERRIDES, request)
        .and_some(APPOINTS, appointment.map(names))
        .and_some(REASON, recovery.reason.as_ref())
        .and_some("due_at_ms", recovery.due_at_ms)
        .and_some(AuditFacts::INSTANCE, instance)
}

/// Adds the facts of a recovery that continues to the command's record.
pub(crate) fn record_progress(step: &mut ApplyContext, recovery: &Recovery) {
    facts::record_results(step, of(step, recovery, RecoveryStage::of_running(recovery)));
}

/// Adds the facts of a recovery that has ended, with the custodians who had signed it.
pub(crate) fn record_end(
    step: &mut ApplyContext,
    seal: &SealRecord,
    recovery: &Recovery,
    stage: RecoveryStage,
) {
    let objectors = facts::format_indexes(recovery.against.iter().copied());

    facts::record_results(
        step,
        of(step, recovery, stage)
            .and_some("shares_against", (!objectors.is_empty()).then_some(objectors)),
    );
    facts::record_results(step, facts::of_shares_used(seal, recovery.signed.iter().copied()));
}

impl RecoveryGoal {
    pub(crate) fn declare(&self, record: &mut Declaration) {
        record.fact(GOAL, &self.kind());
        match self {
            Self::Admin { token, hash } => {
                record.fact("token", token);
                record.secret(hash);
            }
            Self::Approval(request) => record.fact(OVERRIDES, request),
            Self::Appointment(id) => record.fact(facts::CEREMONY, id),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Admin { .. } => "admin",
            Self::Approval(_) => "approval",
            Self::Appointment(_) => "appointment",
        }
    }
}

impl Appointment {
    pub(crate) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                appointees: for (number, appointee) in
                    (1..=limits::PRINCIPALS_PER_APPOINTMENT).zip(appointees)
                {
                    record.prefixed(&format!("appointee_{number}."), &|record| {
                        appointee.declare(record)
                    });
                },
                replaces: record.list("disables", replaces),
                instance: record.fact("instance_name", instance),
                as_administrators: record.flag("as_administrators", *as_administrators),
            } = self
        );
    }
}

impl Appointee {
    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                name: record.fact("name", name),
                token_hash: record.secret(token_hash),
                signing_key: record.fact("signing_key", &signing_key.as_ref().map(SigningKey::id)),
            } = self
        );
        record.fact("token", &self.token_id());
    }
}
