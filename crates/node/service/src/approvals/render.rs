//! Converts approval policies and approval requests to API messages.

use super::access_context;
use super::command_description::{description, irreversible, row_warnings};
use super::effects::Effects;
use crate::access::render::{hex, scope_text};
use crate::keys::impact_report::impact;
use crate::keys::name_warnings;
use crate::keys::render::name_of;
use crate::request::read_point::ViewAndTime;
use crate::time::timestamp;
use conclave_core::access::roles::Action;
use conclave_core::access::{AccessLookup, Authenticated, Resource};
use conclave_core::approvals::entitlement::Entitlement;
use conclave_core::approvals::policy::{ApprovalPolicy, CoveredActions};
use conclave_core::approvals::signing::SigningRule;
use conclave_core::approvals::{self, Approval, ApprovalRecord, ApprovalState};
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::keys::timers;
use conclave_core::machine::command::Command;
use conclave_core::machine::command::Scope;
use conclave_core::machine::command_name::CommandName;
use conclave_core::machine::consequences::Consequences;
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_formats::Reason;
use conclave_proto::v1;

/// Renders a scope's approval policy: the actions that it covers and who must approve them.
pub fn policy(
    state: &State<'_>,
    view: &StateView,
    scope: Scope,
    policy: &ApprovalPolicy,
) -> v1::ApprovalPolicy {
    let (preset, actions) = match &policy.covered {
        CoveredActions::Preset(preset) => (preset.to_string(), Vec::new()),
        CoveredActions::Actions(actions) => {
            (String::new(), actions.iter().map(ToString::to_string).collect())
        }
    };
    v1::ApprovalPolicy {
        scope: scope_text(state, view, scope),
        scope_name: String::new(),
        preset,
        actions,
        approvers: policy.quorum.get().into(),
        role: policy.role.to_string(),
        life_s: policy.life_ms / 1_000,
        signed: policy.signing.is_required(),
        security_keys: policy.signing.needs_security_key(),
        passkeys: policy.signing.allows_passkeys(),
        groups: policy.groups().cloned().collect(),
        missing_approvers: 0,
        grant_uses: policy.sign_grant.map_or(0, |grant| grant.uses),
        grant_for_s: policy.sign_grant.map_or(0, |grant| grant.life_ms / 1_000),
        exclusive: matches!(scope, Scope::Instance(id) if state.exclusive_since(id).is_some()),
    }
}

/// Renders an approver's role or credential that has not been accepted yet.
pub fn entitlement(view: &StateView, entitlement: &Entitlement) -> v1::Entitlement {
    v1::Entitlement {
        principal: name_of(view, entitlement.principal),
        index: entitlement.index,
        description: entitlement.kind.to_string(),
    }
}

/// Renders an approval request as of `point`, including whether it awaits the vote of `caller`.
pub fn approval(
    state: &State<'_>,
    point: &ViewAndTime,
    record: &ApprovalRecord,
    caller: PrincipalId,
) -> v1::Approval {
    let view = &point.view;
    let now = record.state_at(state, point.now.approvals_ms());
    let (executed_index, failure) = match &now {
        ApprovalState::Executed { index } => (Some(*index), String::new()),
        ApprovalState::Failed { reason } => (None, reason.clone()),
        _ => (None, String::new()),
    };
    let agreement = |approval: &Approval| v1::Agreement {
        principal: name_of(view, approval.principal),
        at: Some(timestamp(approval.at_ms)),
        signature: approval.signature.as_ref().map(|signature| v1::Signature {
            key: signature.key().to_bytes(),
            signature: signature.bytes().to_vec(),
        }),
    };
    let statement = view.seal().map(|seal| record.statement(seal.keyspace));
    let needs = record.needs(state);
    let follows = |rule| {
        follows_rule(record, &now, rule, needs.iter().any(|need| need.policy.signing >= rule))
    };
    let (command, key) = (record.command(), key_id(record));
    let instance = Resource::of_scope(state, record.scope).instance();

    v1::Approval {
        id: record.id.to_string(),
        command: record.name.clone(),
        by_access_key: !counts_requester(state, point, record, &now),
        target: scope_text(state, view, record.scope),
        description: description(state, &command, instance, record.requested_at_ms)
            + &match now {
                ApprovalState::Open => row_warnings(state, &command, point.now),
                _ => uses_left(record),
            }
            + &name_warnings::of_request(state, record)
            + &accepted(record),
        irreversible: match now {
            ApprovalState::Open => {
                irreversible(state, record, instance, point.now.at_ms).unwrap_or_default()
            }
            _ => String::new(),
        },
        reason: record.reason.clone().unwrap_or_default(),
        instance: instance.and_then(|id| state.instance(id)).map(|it| it.name).unwrap_or_default(),
        key_id: key.map(|id| id.to_string()).unwrap_or_default(),
        key_aliases: key.and_then(|id| state.key(id)).map(|key| key.aliases).unwrap_or_default(),
        bulk: bulk_progress(record),
        key_details: None,
        context: Vec::new(),
        changes: Vec::new(),
        names: Default::default(),
        credential_problem: String::new(),
        vote_problem: String::new(),
        effects: Vec::new(),
        closed_by: match now {
            ApprovalState::Rejected { by } | ApprovalState::Withdrawn { by } => name_of(view, by),
            _ => String::new(),
        },
        closing_reason: record.closing_reason.clone().unwrap_or_default(),
        explanation: explanation(record, &now).unwrap_or_default(),
        requested_by: name_of(view, record.requested_by),
        requested_at: Some(timestamp(record.requested_at_ms)),
        agreements: record.approvals.iter().map(agreement).collect(),
        needed: record.quorum.get().into(),
        state: now.name().to_owned(),
        expires_at: Some(timestamp(record.uses.map_or(record.expires_at_ms, |it| it.until_ms))),
        executed_index,
        failure,
        missing: (now == ApprovalState::Open)
            .then(|| record.missing_votes(state, point.now).unwrap_or_default() as u32),
        recovered_at: record.recovered_at_ms.map(timestamp),
        digest: statement.as_ref().map_or_else(String::new, |it| hex(&it.digest())),
        role: needs
            .iter()
            .find(|need| !need.is_of_proposal())
            .map_or_else(String::new, |need| need.policy.role.to_string()),
        statement: statement.map(|statement| v1::Statement {
            keyspace: statement.keyspace.to_string(),
            command: statement.command,
            requested_by: statement.requested_by.to_string(),
            approvers: statement.quorum.get().into(),
            expires_at_ms: statement.expires_at_ms,
            basis: statement.basis.to_vec(),
        }),
        signed: follows(SigningRule::KeyOrPasskey),
        passkeys: now == ApprovalState::Open && record.allows_passkeys(state),
        security_keys: follows(SigningRule::SecurityKey),
        waits_for_caller: state
            .principal(caller)
            .is_some_and(|caller| approvals::awaits(state, &caller, record, point.now)),
    }
}

/// Says why a request has ended without its effect, unless a person has ended it.
fn explanation(record: &ApprovalRecord, now: &ApprovalState) -> Option<String> {
    let changed = match record.scope {
        _ if record.manifest().is_some() => {
            "Something that the manifest changes, or an approval policy,"
        }
        Scope::Key(_) => "The state of the key, its registered resources or an approval policy",
        Scope::Instance(_) | Scope::Ring(..) => "The state of the instance or an approval policy",
        Scope::Cluster if record.name == CommandName::ResumePrincipal.as_str() => {
            "The state of the principal or an approval policy"
        }
        Scope::Cluster => "An approval policy",
    };

    match now {
        ApprovalState::Void => Some(format!(
            "{changed} changed after the request was made, so it can no longer run. The requester can ask again."
        )),
        ApprovalState::Failed { reason } if reason == Reason::PermissionDenied.as_str() => Some(
            "The requester was suspended or had lost the role when the last approval came, so nothing changed."
                .to_owned(),
        ),
        ApprovalState::Failed { reason } => Some(format!(
            "The command was refused when the last approval came, so nothing changed. The code {reason} is explained by: conclave manual errors"
        )),
        _ => None,
    }
}

/// Roles and policies may have changed since a request closed, so its votes decide then.
fn counts_requester(
    state: &State<'_>,
    point: &ViewAndTime,
    record: &ApprovalRecord,
    now: &ApprovalState,
) -> bool {
    if *now == ApprovalState::Open {
        return record.counts_requester(state, point.now);
    }
    let others = record.approvals.iter().filter(|vote| vote.principal != record.requested_by);
    record.credential.can_vote(state) && others.count() < record.quorum.get().into()
}

/// Names the principals whose approval an open request would count.
pub fn who_can_approve(
    state: &State<'_>,
    point: &ViewAndTime,
    record: &ApprovalRecord,
) -> Option<String> {
    if record.state_at(state, point.now.approvals_ms()) != ApprovalState::Open {
        return None;
    }
    let names = approvals::awaited(state, &point.view, record, point.now);
    (!names.is_empty()).then(|| format!("these principals can approve: {}", names.join(", ")))
}

/// Whether a request counts only the votes that `rule` accepts. `is_in_force` says whether a policy has that rule now.
/// The policy may have changed since a request closed, so its votes decide then.
fn follows_rule(
    record: &ApprovalRecord,
    state: &ApprovalState,
    rule: SigningRule,
    is_in_force: bool,
) -> bool {
    let is_accepted =
        |vote: &&Approval| rule.accepts(vote.signature.as_ref().map(|signature| signature.key()));
    let mut accepted = record.approvals.iter().filter(is_accepted);

    match state {
        ApprovalState::Open => is_in_force,
        // The custodians' override needs no quorum.
        ApprovalState::Executed { .. } | ApprovalState::Failed { .. }
            if record.recovered_at_ms.is_none() =>
        {
            accepted.count() >= record.quorum.get().into()
        }
        _ => is_in_force || accepted.any(|vote| vote.principal == record.requested_by),
    }
}

/// Renders an approval request, with the details of its key if the caller may see them.
///
/// A principal who can approve the request sees them regardless of role, because the policy asks it to review the
/// command. Any other caller needs a role that permits reading the key.
pub fn detailed(
    state: &State<'_>,
    point: &ViewAndTime,
    record: &ApprovalRecord,
    caller: &Authenticated,
) -> v1::Approval {
    let shown = approval(state, point, record, caller.caller().principal());
    let on = Resource::of_scope(state, record.scope);
    let may_see = shown.waits_for_caller || point.held(caller).permit(Action::GetKey, on).is_ok();
    let key_details = if may_see { key_details(state, point, record) } else { None };
    let credential_problem = credential_problem(state, point, record, caller, &shown);
    let is_open = shown.state == ApprovalState::Open.name();
    let refusal =
        is_open.then(|| approvals::check_beforehand(state, point.now, caller, record).err());
    let vote_problem = refusal.flatten().map_or_else(String::new, |refusal| {
        let others = who_can_approve(state, point, record);
        [refusal.to_string()].into_iter().chain(others).collect::<Vec<_>>().join("; ")
    });

    let may_list =
        shown.waits_for_caller || point.held(caller).permit(Action::ListAccess, on).is_ok();
    let mut context = if may_list { access_context::of(state, point, record) } else { Vec::new() };
    if may_list && is_open {
        context.extend(super::lockout::warning(state, point, record));
    }
    if may_see && is_open {
        context.extend(crate::keys::holders::of_request(state, record, point));
    }

    let (changes, names) = match record.command() {
        Command::ApplyManifest(manifest) => {
            super::manifest::changes(state, &manifest.parts, is_open.then_some(point.now.at_ms))
        }
        _ => Default::default(),
    };
    let is_concerned = may_see || may_list || record.requested_by == caller.caller().principal();
    let effects = match is_open && is_concerned {
        true => Effects::of_request(state, record, point.now).sentences,
        false => Vec::new(),
    };
    v1::Approval {
        changes,
        names,
        key_details,
        context,
        effects,
        credential_problem,
        vote_problem,
        ..shown
    }
}

/// Says why the credential of `caller` cannot decide on a request that waits for its principal; empty if it can.
pub fn credential_problem(
    state: &State<'_>,
    point: &ViewAndTime,
    record: &ApprovalRecord,
    caller: &Authenticated,
    shown: &v1::Approval,
) -> String {
    let vote = || approvals::check_vote(state, point.now, caller, record).err();
    shown.waits_for_caller.then(vote).flatten().map(|it| it.to_string()).unwrap_or_default()
}

/// Renders the key of an open request, with its recent uses and registrations. Does not check access.
pub(crate) fn key_details(
    state: &State<'_>,
    point: &ViewAndTime,
    record: &ApprovalRecord,
) -> Option<v1::KeyDetails> {
    if record.state_at(state, point.now.approvals_ms()) != ApprovalState::Open {
        return None;
    }
    let key = timers::as_of(&state.key(key_id(record)?)?, point.now.at_ms)?;
    let mut planned = key.clone();
    if let Command::DeleteKey(command) = record.command() {
        planned.policy.grace_ms = key.policy.grace_ms.max(command.min_grace_ms.unwrap_or(0));
    }
    let impact = impact(state, point, &planned);
    let key =
        v1::Key { registrations: Vec::new(), ..crate::keys::render::key(state, &point.view, key) };
    Some(v1::KeyDetails { key: Some(key), impact: Some(impact) })
}

fn bulk_progress(record: &ApprovalRecord) -> Option<v1::BulkProgress> {
    let progress = record.bulk?;
    let Command::ChangeKeys(command) = record.command() else { return None };
    let total = command.keys.digest().count;
    Some(v1::BulkProgress { total, changed: progress.changed, skipped: progress.skipped })
}

/// Returns the key that a request is about, if there is one.
pub fn key_id(record: &ApprovalRecord) -> Option<KeyId> {
    if let Scope::Key(id) = record.scope { Some(id) } else { None }
}

fn uses_left(record: &ApprovalRecord) -> String {
    record.uses.map(|uses| format!("; {} unused", uses.left)).unwrap_or_default()
}

/// Tells approvers which consequences the requester has accepted.
fn accepted(record: &ApprovalRecord) -> String {
    let sentence = |accepted: Consequences| {
        format!(". The requester has accepted this: {}", accepted.meanings())
    };
    record.accepted.map(sentence).unwrap_or_default()
}
