//! Warnings about changes that would leave an approval policy with too few approvers.

use crate::access::render::scope_text;
use crate::error::ApiError;
use crate::request::read_point::ViewAndTime;
use conclave_core::access::Authenticated;
use conclave_core::approvals::ApprovalRecord;
use conclave_core::approvals::lockout::{self, Lockout};
use conclave_core::machine::command::Command;
use conclave_core::state::State;
use conclave_formats::{Reason, metadata};
use std::collections::BTreeSet;

/// The most policies that a warning names. It must fit into a response's metadata.
const NAMED_POLICIES: usize = 5;

/// Refuses such a change, for a caller that has sent [`metadata::KEEP_APPROVERS`].
pub(crate) fn check(
    state: &State<'_>,
    point: &ViewAndTime,
    who: &Authenticated,
    command: &Command,
) -> Result<(), ApiError> {
    let lockouts = lockout::caused_by(state, point.now, who, command);
    let Some(effect) = describe(state, point, &lockouts) else { return Ok(()) };

    let next = "appoint another approver first; otherwise it may take a recovery by the custodians to approve anything";
    let error = ApiError::new(Reason::PolicyInvalid, format!("this change {effect}"), next);
    Err(error.with(metadata::UNSATISFIABLE_POLICIES, lockouts.len().to_string()))
}

/// Returns a sentence for the approvers of an open request that makes such a change.
pub(super) fn warning(
    state: &State<'_>,
    point: &ViewAndTime,
    request: &ApprovalRecord,
) -> Option<String> {
    let effect = describe(state, point, &lockout::caused_by_request(state, point.now, request))?;
    Some(format!("Warning: this change {effect}."))
}

fn describe(
    state: &State<'_>,
    point: &ViewAndTime,
    lockouts: &BTreeSet<Lockout>,
) -> Option<String> {
    let name = |Lockout { place, needed, left }: &Lockout| {
        let scope = scope_text(state, &point.view, *place);
        format!("an approval policy in the scope {scope} needs {needed} and will have {left}")
    };
    let mut named: Vec<_> = lockouts.iter().take(NAMED_POLICIES).map(name).collect();
    if lockouts.len() > NAMED_POLICIES {
        named.push(format!("{} policies are affected in all", lockouts.len()));
    }

    (!named.is_empty()).then(|| format!("leaves too few approvers: {}", named.join("; ")))
}
