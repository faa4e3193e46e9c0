//! The two steps of applying a command that concern approvals: holding it back, and executing it once it is approved.

use super::command::Command;
use super::command_facts::{audits_credentials, facts};
use super::context::ApplyContext;
use super::outcome::{Effect, ObjectKind, Refusal};
use super::permission::permit_widening;
use super::rules::{CommandRules, CommandSpec, RequiredCaller};
use crate::access::{self, Authenticated, Resource};
use crate::approvals::evidence::facts::{APPROVAL, ApprovalStage, UNCHANGED};
use crate::approvals::manifest::{self, marks};
use crate::approvals::removal::authority;
use crate::approvals::{
    self, ApprovalCheckInput, ApprovalRecord, ApprovalState, ImpliedAction, accepted_approvers,
    caller_impact, evidence, lockout,
};
use crate::audit::{self, AuditRecordDraft};
use crate::events::access_changes;
use crate::ids::ApprovalId;
use crate::mutants::Mutant;
use crate::seal::rewrap;
use crate::{codec, feature_levels, keys};
use conclave_formats::Reason;
use std::borrow::Cow;

/// If the command needs approvals, creates an approval request for it, unless it has nothing left to do. Returns `None` if
/// the command is to be applied now.
pub(super) fn hold_for_approval(
    step: &mut ApplyContext,
    who: &Authenticated,
    command: &Command,
    permitted: &Result<(), Refusal>,
) -> Result<Option<Effect>, Refusal> {
    let rules = command.rules();
    let CommandSpec { name, given_by: RequiredCaller::Principal(action), .. } = rules.about()
    else {
        return Ok(None);
    };
    let scope = command.scope(&step.read());

    // Returning `None` for a caller without the permission is safe, because `execute` then refuses the command.
    let may_ask = match permitted {
        Ok(()) => true,
        Err(_) => {
            let on = Resource::in_scope(scope, step.key.as_ref());
            approvals::may_request(&step.read(), who, action, on, step.time.rights_ms()).is_ok()
        }
    };
    if !may_ask
        || authority::revokes_own_credential(&step.read(), who, command, step.time.rights_ms())
    {
        return Ok(None);
    }

    let (stake, takes_two) = caller_impact::judge(step, who, command);
    let check = ApprovalCheckInput {
        action,
        scope,
        stake: &stake,
        implied: &implied_actions(step, rules),
        takes_two,
    };
    let needs = approvals::needed(step, check);
    // Approvers can make up for a missing permission only if their policy is about that very action.
    let lacks_permission = permitted.is_err()
        && step.machine.feature_level() >= feature_levels::IMPLIED_ACTIONS
        && !needs.iter().any(|need| need.policy.covers(action));
    if needs.is_empty() || lacks_permission {
        return Ok(None);
    }

    if permitted.is_ok() {
        if approvals::key_setup::is_exempt(step, command, &needs) {
            return Ok(None);
        }
        if let Some(effect) = approvals::repeated::already_done(step, who, command) {
            step.record_result(UNCHANGED, &true);
            return Ok(Some(effect));
        }
    }

    // Approvers are not asked about a command that would fail anyway.
    let requested =
        approvals::several_uses(command, &needs).map_or(Cow::Borrowed(command), Cow::Owned);
    let encoded = codec::encode(&*manifest::request::without_secrets(requested));
    let would_work = approvals::dry_run_command(step, who, rules);
    // A key use takes place on a node. Its approval is a grant, which the same command consumes when it is sent again.
    if action.is_use() && would_work.is_ok() && approvals::consume_grant(step, &encoded) {
        return Ok(None);
    }

    let request = would_work.and_then(|()| {
        approvals::new_request::ask(step, who, name.as_str(), check, &needs, encoded)
    });
    if request.is_ok() && check.takes_two {
        reserve_imported_material(step, command);
    }

    // Key history is bounded and requests to use a key can be frequent, so those are recorded only once approved.
    if command.key().is_some() && !action.is_use() {
        note_in_history(step, name.as_str(), &request);
    }
    request.map(|approval| Some(Effect::Waits { approval }))
}

/// Records the wrapped file of a waiting import as its key's. Anybody with a copy could otherwise import it into a key of their
/// own before the approval.
fn reserve_imported_material(step: &mut ApplyContext, command: &Command) {
    let Command::RotateKey(rotate) = command else { return };
    let Some((import, mut key)) = rotate.wrapped_import.zip(step.key.clone()) else { return };

    // A refusal writes nothing, and means that the file is already recorded or too old to import.
    import.admit(step, &mut key).ok();
}

/// Records in the history of the command's key that the command waits, or why it cannot.
fn note_in_history(step: &mut ApplyContext, name: &str, request: &Result<ApprovalId, Refusal>) {
    let why = match request {
        Ok(_) => Reason::ApprovalRequired,
        Err(refusal) if refusal.is_remembered() => refusal.reason(),
        Err(_) => return,
    };

    if let Some(key) = step.key.take() {
        keys::note_refusal(step, key, name, why);
    }
}

fn implied_actions(step: &ApplyContext, rules: &dyn CommandRules) -> Vec<ImpliedAction> {
    let applies = step.machine.feature_level() >= feature_levels::IMPLIED_ACTIONS;
    if applies { rules.implied_actions(step) } else { Vec::new() }
}

/// Executes a fully approved command on behalf of its requester, as if it were submitted now. The command gets its own
/// audit record, before that of the final approval.
pub(super) fn execute_approved(step: &mut ApplyContext, id: ApprovalId) -> Result<Effect, Refusal> {
    let record = step.read().approval(id);
    let mut record = record.ok_or(Refusal::NotFound { what: ObjectKind::Approval })?;
    debug_assert!(!record.state.is_over() || Mutant::DoneAgain.active(), "a request executes once");
    // The wrapping key may have rotated since the request, so its material is taken in the present form.
    let command = rewrap::command_of(&step.read(), &record);

    // The entry is the last vote, but the key's history and the command's audit record must name the requester.
    let facts_of_vote = std::mem::take(&mut step.result_facts);
    let voter = (step.principal, step.request);
    (step.principal, step.request) = (record.requested_by, record.request);
    let result = approvals::preconditions::check(step, &record)
        .and_then(|()| execute_as_requester(step, &record, &command));
    let approved_by = std::mem::take(&mut step.approved_by);

    let refused = result.as_ref().err().map(|refusal| refusal.reason().as_str());
    let draft = AuditRecordDraft {
        index: step.index,
        principal: record.requested_by,
        action: &record.name,
        key: command.key(),
        refused,
        request: record.request,
    };
    (step.principal, step.request) = voter;

    let state = match result {
        // The key use happens on a node, which must consume this grant first.
        Ok(Effect::MayUse { .. }) => ApprovalState::Granted,
        // The keys are changed by later log entries.
        Ok(_) if record.bulk.is_some() => ApprovalState::Granted,
        Ok(_) => ApprovalState::Executed { index: step.index },
        Err(refusal) => ApprovalState::Failed { reason: refusal.reason().as_str().to_owned() },
    };
    let stage = if state.is_over() { ApprovalStage::Executed } else { ApprovalStage::Granted };
    evidence::record(step, &record, stage);

    let mut facts = facts(step, &command, refused.is_some());
    if step.machine.feature_level() >= feature_levels::AUDIT_SOURCES {
        facts = facts.and(APPROVAL, id).with_approvers(&approved_by);
    }
    if audits_credentials(step) {
        facts = facts.with_credential(record.credential.audit_credential().as_ref());
    }
    audit::append_with(step.state, step.machine, draft, None, facts);
    step.result_facts = facts_of_vote;

    record.uses = approvals::granted_uses(step, &command);
    approvals::end(step, record, state);
    Ok(Effect::Approval { approval: id, complete: true })
}

/// Repeats all checks of a command on behalf of the requester of `record`, and applies it.
pub(crate) fn execute_as_requester(
    step: &mut ApplyContext,
    record: &ApprovalRecord,
    command: &Command,
) -> Result<Effect, Refusal> {
    let rules = command.rules();
    // A request can wait for days. Its credential may expire meanwhile, but revoking that must stop the request.
    let requester = record.requested_by;
    let credential = &record.credential;
    if !access::is_unrevoked(&step.read(), requester, credential) {
        return Err(Refusal::CredentialInvalid);
    }
    let mut who = access::on_behalf(&step.read(), requester, record.id, &credential.asserted())?;
    if authority::covers_request(&step.read(), record, step.time.rights_ms()) {
        who = who.acting_as_administrator();
    }
    if record.is_for_own_role() && !who.is_suspended() {
        who = who.asking_for_role();
    }

    step.key = rules.about().acts_on.existing_key().and_then(|id| step.settle(id));
    let on = Resource::in_scope(record.scope, step.key.as_ref());
    approvals::may_request(&step.read(), &who, record.action, on, step.time.rights_ms())?;
    permit_widening(step, &who, rules)?;

    // The command may by now have an effect that the approvers have not seen.
    let implied = implied_actions(step, rules);
    step.approval = Some(record.id);
    let (stake, takes_two) = caller_impact::judge(step, &who, command);
    // The name of a new service can meanwhile lead to another instance.
    let has_moved = command.scope(&step.read()) != record.scope;
    if has_moved || !record.was_asked_for(&step.read(), &stake, &implied, takes_two) {
        step.approval = None;
        return Err(Refusal::ApprovalOver { state: ApprovalState::Void.name().to_owned() });
    }

    step.approved_by = record.approvers();
    step.accepted = record.accepted.unwrap_or_default();
    let applied = lockout::keep_administrator(step, &who, command)
        .and_then(|()| marks::apply(step, &who, command));
    step.approval = None;

    let effect = applied?;
    accepted_approvers::accept_newcomer(step, record);
    access_changes::announce(step, command, &effect);
    Ok(effect)
}
