//! The *maker* of a part is the principal with whose rights, and in whose name, the part runs.

use super::judge::{action, is_policy, needs_of_part};
use super::marks;
use crate::access::roles::Action;
use crate::access::{self, Authenticated, HeldRoles};
use crate::approvals::{Approval, ApprovalRecord, dry_run, lockout};
use crate::audit::caller_credential::CallerCredential;
use crate::events::access_changes;
use crate::ids::PrincipalId;
use crate::machine::command::{ApplyManifest, Command};
use crate::machine::consequences::{Consequence, Consequences};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use crate::machine::permission::{permit, permit_widening};
use crate::mutants::Mutant;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub(crate) struct Maker {
    pub(super) who: Authenticated,
    credential: Option<CallerCredential>,
}

impl Maker {
    pub(super) fn of(who: &Authenticated) -> Self {
        Self { who: who.clone(), credential: who.audit_credential() }
    }

    /// Returns the maker of all parts in a dry run.
    pub(super) fn before_approval(who: &Authenticated, manifest: &ApplyManifest) -> Self {
        Self::of(
            manifest.proposes.then(|| access::stand_in(manifest.scope)).as_ref().unwrap_or(who),
        )
    }

    pub(crate) fn id(&self) -> PrincipalId {
        self.who.caller().principal()
    }

    /// Sets the context as it is when the maker submits `part`.
    pub(super) fn prepare(&self, step: &mut ApplyContext, part: &Command) {
        step.principal = self.id();
        step.key = part.rules().about().acts_on.existing_key().and_then(|id| step.settle(id));
    }

    /// Applies a part with every check but that of its approvals.
    pub(crate) fn run(&self, step: &mut ApplyContext, part: &Command) -> Result<(), Refusal> {
        let Self { who, credential } = self;
        self.prepare(step, part);
        permit(step, who, part.rules())?;
        permit_widening(step, who, part.rules())?;
        lockout::keep_administrator(step, who, part)?;
        step.accept(Consequence::UndoneStop, marks::undone_by(&step.read(), part).is_some())?;

        let effect = marks::apply(step, who, part)?;
        marks::note_key_names(step, part);
        access_changes::announce(step, part, &effect);

        let facts = std::mem::take(&mut step.result_facts);
        let source = step.source.filter(|_| step.approval.is_none());
        step.result_facts = facts.with_credential(credential.as_ref()).with_source(source);
        Ok(())
    }
}

/// Returns the maker of each part.
///
/// # Errors
/// None of a proposal's approvers could make some part.
pub(crate) fn of_parts(
    step: &ApplyContext,
    who: &Authenticated,
    manifest: &ApplyManifest,
) -> Result<Vec<Maker>, Refusal> {
    let maker = match step.approval.and_then(|id| step.read().approval(id)) {
        Some(request) if manifest.proposes => {
            let denial = |unmade: BTreeSet<Action>| Refusal::PermissionDenied {
                action: unmade.first().copied().unwrap_or(Action::Propose),
            };
            return among_approvers(step, &request, manifest)?.map_err(denial);
        }
        Some(request) => {
            Maker { who: who.clone(), credential: request.credential.audit_credential() }
        }
        // A proposal always waits, so only a dry run gets here with one.
        None => Maker::before_approval(who, manifest),
    };
    Ok(vec![maker; manifest.parts.len()])
}

/// Returns the actions of the parts that none of the approvers of a proposal could make, if there are any.
pub(crate) fn unmade(step: &ApplyContext, request: &ApprovalRecord) -> Option<BTreeSet<Action>> {
    let Command::ApplyManifest(manifest) = request.is_proposal().then(|| request.command())? else {
        return None;
    };
    let manifest = super::request::with_secrets(&step.read(), request.id, manifest);
    // After a refusal no further approver would help, so the execution may fail with it.
    among_approvers(step, request, &manifest).ok()?.err()
}

/// Takes for each part the first approver who could submit it, and whose request the others would have approved. Returns
/// them, or the actions of the parts that have none.
///
/// # Errors
/// The refusal of a part that nobody could make.
fn among_approvers(
    step: &ApplyContext,
    request: &ApprovalRecord,
    manifest: &ApplyManifest,
) -> Result<Result<Vec<Maker>, BTreeSet<Action>>, Refusal> {
    let before = step.read();
    let stand_in = Maker::of(&access::stand_in(manifest.scope));
    let approvers = approvers(step, request);
    let asked = request.needs(&before);

    // Some parts need more approvals from one maker than from another, such as a grant of use from a KeyAdmin.
    let mut is_met = BTreeMap::new();
    let mut can_make = |draft: &mut ApplyContext, maker: &Maker, part: &Command| {
        let needs = needs_of_part(draft, &before, manifest.scope, maker, part);
        let has_votes =
            needs.into_iter().filter(|it| asked.binary_search(it).is_err()).all(|need| {
                let votes = |need: &_| request.missing_under(&before, step.time, need) == 0;
                *is_met.entry(need).or_insert_with_key(votes)
            });
        (has_votes || Mutant::AnyApproverMakes.active()) && try_part(draft, maker, part).is_ok()
    };

    let (mut makers, mut unmade) = (Vec::new(), BTreeSet::new());
    dry_run::rehearse(step, |draft| {
        (draft.accepted, draft.approval) = (Consequences::ALL, None);
        for part in &manifest.parts {
            if let Some(maker) = approvers.iter().find(|maker| can_make(draft, maker, part)) {
                makers.push(maker.clone());
            } else {
                try_part(draft, &stand_in, part)?;
                unmade.insert(action(part));
            }
        }
        Ok(())
    })?;
    Ok(if unmade.is_empty() { Ok(makers) } else { Err(unmade) })
}

/// Runs a part in `draft`. A change of a policy is only tried.
fn try_part(draft: &mut ApplyContext, maker: &Maker, part: &Command) -> Result<(), Refusal> {
    if is_policy(part) {
        return dry_run::rehearse(draft, |rehearsal| maker.run(rehearsal, part));
    }
    maker.run(draft, part)
}

/// Refuses an unsigned vote from a session that could then issue credentials, which no session may.
pub(crate) fn check_session(
    step: &ApplyContext,
    voter: &Authenticated,
    request: &ApprovalRecord,
) -> Result<(), Refusal> {
    let issues = request.is_proposal()
        && voter.is_in_session()
        && HeldRoles::of(&step.read(), voter, step.time.rights_ms())
            .scopes(Action::ManagePrincipals)
            .next()
            .is_some()
        && request.command().access_parts().iter().any(|part| part.rules().issues_credentials());
    if issues { Err(Refusal::InSession) } else { Ok(()) }
}

fn approvers(step: &ApplyContext, request: &ApprovalRecord) -> Vec<Maker> {
    let state = step.read();
    let valid =
        request.approvals.iter().filter(|vote| request.counts_vote(&state, step.time, vote));
    let maker = |vote: &Approval| {
        // An issuer could forge the groups that a JWT asserts.
        let who = access::on_behalf(&state, vote.principal, request.id, &BTreeSet::new()).ok()?;
        Some(Maker {
            who: who.showing(vote.credential.clone()),
            credential: vote.credential.audit_credential(),
        })
    };
    valid.filter_map(maker).collect()
}
