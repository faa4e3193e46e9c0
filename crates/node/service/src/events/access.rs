//! Describes the outcome of a request, and a change of access.

use super::description::EventDescription;
use crate::access::render::{name_of, scope_text};
use crate::approvals::render;
use crate::request::read_point::ViewAndTime;
use conclave_core::approvals::ApprovalState;
use conclave_core::events::model::AccessChange;
use conclave_core::ids::{ApprovalId, PrincipalId};
use conclave_core::keys::history::EventRecord;
use conclave_core::machine::command::Subject;
use conclave_core::state::State;

pub(super) fn outcome(
    state: &State<'_>,
    point: &ViewAndTime,
    event: &EventRecord,
    id: ApprovalId,
) -> EventDescription {
    let said = |headline: String| {
        EventDescription::new(event.kind.topic().name(), event.at_ms, headline)
            .command(format!("conclave approval show {id}"))
            .fact("approval_id", id.to_string())
    };
    let Some(record) = state.approval(id) else { return said("a request has ended".to_owned()) };

    // A grant may have been used or have expired since its approval.
    let is_grant = record.uses.is_some();
    let (outcome, meaning) = match &record.state {
        ApprovalState::Granted if record.bulk.is_none() => {
            ("was approved".to_owned(), "The requester can now make the call again.")
        }
        ApprovalState::Granted | ApprovalState::Executed { .. } => ("was approved".to_owned(), ""),
        _ if is_grant => ("was approved".to_owned(), "The grant has ended."),
        ApprovalState::Failed { reason } => (format!("was approved, but failed with {reason}"), ""),
        ApprovalState::Rejected { by } => (format!("was rejected by {}", name_of(state, *by)), ""),
        ApprovalState::Withdrawn { by } => {
            (format!("was withdrawn by {}", name_of(state, *by)), "")
        }
        ApprovalState::Expired | ApprovalState::Open => ("has expired".to_owned(), ""),
        ApprovalState::Void => ("is void".to_owned(), "Its key or a policy has changed."),
    };

    let request = render::approval(state, point, &record, PrincipalId::NOBODY);
    let mut said =
        said(format!("the {} request of {} {outcome}", record.name, request.requested_by))
            .meaning(meaning)
            .fact("state", record.state.name())
            .fact("command", request.command)
            .fact("description", request.description.clone())
            .fact("requested_by", request.requested_by);
    said.details = super::mail::prefixed("Command:  ", &" ".repeat(10), &request.description);
    if !request.closing_reason.is_empty() {
        said.details +=
            &super::mail::prefixed("Reason:   ", &" ".repeat(10), &request.closing_reason);
    }
    said
}

pub(super) fn change(
    state: &State<'_>,
    point: &ViewAndTime,
    event: &EventRecord,
    change: &AccessChange,
) -> EventDescription {
    let scope = scope_text(state, &point.view, change.scope);
    let subject = change.subject.as_ref().map(|subject| match subject {
        Subject::Principal(id) => name_of(state, *id),
        Subject::Group(group) => format!("group:{group}"),
    });
    let role = change.role.map(|role| role.to_string());

    let parts = [
        Some(change.command.replace("OnboardTeam", "login prefixes")),
        role.clone(),
        subject.as_ref().map(|subject| format!("for {subject}")),
        event.by.map(|by| format!("by {}", name_of(state, by))),
    ];
    let what = Vec::from_iter(parts.into_iter().flatten()).join(" ");
    EventDescription::new(
        event.kind.topic().name(),
        event.at_ms,
        format!("access in {scope} has changed: {what}"),
    )
    .command(format!("conclave audit list --action {}", change.command))
    .fact("command", change.command.clone())
    .fact("scope", scope)
    .fact("subject", subject)
    .fact("role", role)
}
