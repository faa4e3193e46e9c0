//! The life of an approval request: what it rests on, who sees it, and how it ends.

use super::manifest::request::is_outdated;
use super::privilege_impact::{ImpliedAction, PrivilegeImpact};
use super::request_record::{ApprovalRecord, ApprovalState};
use super::requirements::{ApprovalCheckInput, PolicyInForce, in_force, key_of, needs};
use super::{erased, removal};
use crate::access::grant::Scope;
use crate::access::restriction::Rights;
use crate::access::{Authenticated, HeldRoles, Resource};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{ApprovalId, RequestId};
use crate::keys::history::EventKind;
use crate::machine::command::Command;
use crate::machine::command_name::CommandName;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{ObjectKind, Refusal};
use crate::mutants::Mutant;
use crate::state::State;
use crate::state::record_store::Table;
use crate::{codec, feature_levels, limits};

impl ApprovalRecord {
    /// The effective state of the request at `now_ms`, even if no log entry has recorded that state yet.
    pub fn state_at(&self, state: &State<'_>, now_ms: u64) -> ApprovalState {
        match &self.state {
            over if over.is_over() => over.clone(),
            _ if now_ms >= self.ends_at_ms() => ApprovalState::Expired,
            _ if !self.has_current_basis(state) => ApprovalState::Void,
            _ if self.predates_stop(state) => ApprovalState::Void,
            _ if is_outdated(state, self) => ApprovalState::Void,
            // No policy applies any more, so no principal could approve or reject the request.
            _ if self.needs(state).is_empty() => ApprovalState::Void,
            open => open.clone(),
        }
    }

    pub(super) fn has_current_basis(&self, state: &State<'_>) -> bool {
        self.basis == basis(state, self.scope)
            || self.basis == removal::veto::detached_basis(state, self.scope)
    }

    /// Whether this would resume a principal that was stopped after the request, for a reason that its voters never saw.
    fn predates_stop(&self, state: &State<'_>) -> bool {
        if self.name != CommandName::ResumePrincipal.as_str() {
            return false;
        }
        let Command::SetSuspension(set) = self.command() else { return false };
        let stopped_at =
            state.principal(set.principal).and_then(|it| it.suspended_at.max(it.disabled_at));
        stopped_at > Some(self.requested_index)
    }

    /// Whether approvers can still vote. A custodian recovery can keep a request open after voting has closed.
    pub(crate) fn takes_votes(&self, state: &State<'_>, now_ms: u64) -> bool {
        now_ms < self.expires_at_ms && self.state_at(state, now_ms) == ApprovalState::Open
    }

    pub(super) fn guarded(&self) -> ApprovalCheckInput<'_> {
        let implied = self.implied.as_deref().unwrap_or_default();
        ApprovalCheckInput {
            action: self.action,
            scope: self.scope,
            stake: &self.stake,
            implied,
            takes_two: self.takes_two.is_some(),
        }
    }

    /// Whether the approvers have agreed to the command as it would act now. A policy that it did not touch when it was
    /// requested has not been asked.
    pub(crate) fn was_asked_for(
        &self,
        state: &State<'_>,
        stake: &PrivilegeImpact,
        implied: &[ImpliedAction],
        takes_two: bool,
    ) -> bool {
        let asked = self.needs(state);
        let now = needs(state, ApprovalCheckInput { implied, takes_two, ..self.guarded() });
        *stake == self.stake && now.iter().all(|need| asked.contains(need))
    }

    /// The policies that the request must currently satisfy.
    pub fn needs(&self, state: &State<'_>) -> Vec<PolicyInForce> {
        needs(state, self.guarded())
    }
}

/// Hashes the preconditions of a request: its key's state and retention, the applicable policies, and when its instance
/// last closed or reopened. Rotations, labels and key usage do not affect the hash.
pub(super) fn basis(state: &State<'_>, scope: Scope) -> [u8; 32] {
    let mut form = CanonicalHasher::new("conclave approval basis v1");
    let key = key_of(state, scope);
    if let Some(key) = &key {
        form.number(key.state as u64);
        form.number(key.registrations.into()).number(key.protecting.into());
        form.number(key.turned_at.unwrap_or_default());
    }
    for need in in_force(state, scope, key.as_ref()) {
        form.bytes(&codec::encode(&need.policy));
    }
    let instance = match scope {
        Scope::Cluster => None,
        Scope::Instance(id) | Scope::Ring(id, _) => Some(id),
        Scope::Key(_) => key.map(|key| key.instance),
    };
    let turned_at = instance.and_then(|id| state.instance(id)).and_then(|it| it.turned_at);
    form.number(turned_at.unwrap_or_default());
    form.finish()
}

/// Derives a request id. An entry creates at most one. The id starts with the time, so the oldest sort first.
pub(super) fn derive_id(now_ms: u64, index: u64, request: RequestId) -> ApprovalId {
    let mut form = CanonicalHasher::new("conclave approval id v1");
    let hash = form.number(index).bytes(request.bytes()).finish();
    let mut rest = [0; 10];
    rest.copy_from_slice(&hash[..10]);
    ApprovalId(uuid::Builder::from_unix_timestamp_millis(now_ms, &rest).into_uuid())
}

/// Looks up an approval request, which must still be open or granted and be visible to the caller.
pub(crate) fn open(
    step: &mut ApplyContext,
    who: &Authenticated,
    id: ApprovalId,
) -> Result<ApprovalRecord, Refusal> {
    let missing = || Refusal::NotFound { what: ObjectKind::Approval };
    let record = step.read().approval(id).ok_or_else(missing)?;
    if let Scope::Key(key) = record.scope {
        // Run the key's due timers first: they can void the request.
        step.settle(key);
    }
    let state = step.read();
    if !is_visible_to(&state, who, &record, step.time.rights_ms()) {
        return Err(missing());
    }
    match record.state_at(&state, step.time.approvals_ms()) {
        over if !over.is_over() => Ok(record),
        ApprovalState::Executed { .. } if Mutant::DoneAgain.active() => Ok(record),
        over => Err(Refusal::ApprovalOver { state: over.name().to_owned() }),
    }
}

/// Whether the caller may see a request: as its requester, with a role on its target, or as a possible approver.
pub fn is_visible_to(
    state: &State<'_>,
    who: &Authenticated,
    record: &ApprovalRecord,
    now_ms: u64,
) -> bool {
    let held = HeldRoles::bound_to(state, who.caller().principal(), who.groups(), now_ms);
    let concerns = |it: &Rights<'_>| it.is_unrestricted() || it.permits(record.action);
    let on = |scope: Scope| held.on(Resource::of_scope(state, scope)).filter(concerns);
    let approves = |need: PolicyInForce| on(need.place).any(|it| need.policy.is_approver(it.role));
    let is_concerned = who.caller().principal() == record.requested_by
        || on(record.scope).next().is_some()
        // A manifest can change more than what one of its policies guards.
        || (record.manifest().is_none() && record.needs(state).into_iter().any(approves));
    is_concerned && !erased::is_erased(state, record)
}

/// Moves a request to the granted state or a final state. A finished request is deleted after a retention period.
pub(crate) fn end(step: &mut ApplyContext, mut record: ApprovalRecord, state: ApprovalState) {
    // If the request made cluster time jump, count from the new time, or its record could be deleted at once.
    let ends_after_jump = step.machine.feature_level() >= feature_levels::FORMAT_2;
    let now_ms = if ends_after_jump { step.machine.cluster_time_ms } else { step.now_ms };
    if record.state == ApprovalState::Open && step.has_safe_defaults() {
        step.announce(None, EventKind::ApprovalDecided { approval: record.id });
    }
    record.over_ms = state.is_over().then_some(now_ms);
    record.state = state;
    step.state.put_approval(&record);
}

/// Expires or deletes a bounded number of approval requests that are due. Returns how many.
pub(crate) fn lapse(step: &mut ApplyContext) -> u32 {
    let due = step.read().due(Table::ApprovalEnds, step.now_ms, limits::APPROVALS_PER_TICK);
    let mut lapsed = 0;
    for (_, id) in due {
        let Some(record) = step.read().approval(ApprovalId(id)) else { continue };
        match record.over_ms {
            Some(_) => step.state.delete_approval(&record),
            None => {
                let over = record.state_at(&step.read(), step.now_ms);
                end(step, record, over);
            }
        }
        lapsed += 1;
    }
    lapsed
}
