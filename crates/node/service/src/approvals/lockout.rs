//! Warnings about changes that would lock somebody out.

use crate::access::render::scope_text;
use crate::request::read_point::ViewAndTime;
use conclave_core::access::roles::Role;
use conclave_core::approvals::lockout::{self, Lockout};
use conclave_core::approvals::{ApprovalRecord, dual_control};
use conclave_core::state::State;
use std::collections::BTreeSet;

/// The most policies that a warning names. It must fit into a response's metadata.
const NAMED_POLICIES: usize = 5;

/// Returns the warning for the approvers of an open request that makes such a change.
pub(super) fn warning(
    state: &State<'_>,
    point: &ViewAndTime,
    request: &ApprovalRecord,
) -> Option<String> {
    let text = describe(
        state,
        point,
        &lockout::caused_by_request(state, &point.view, point.now, request),
    )?;
    Some(format!("Warning: {text}"))
}

/// Describes `lockouts` in whole sentences; `None` if there are none.
pub(super) fn describe(
    state: &State<'_>,
    point: &ViewAndTime,
    lockouts: &BTreeSet<Lockout>,
) -> Option<String> {
    let mut sentences = Vec::new();
    let mut policies = Vec::new();
    for lockout in lockouts {
        match lockout {
            // Under dual control, approvers can resume or appoint one.
            Lockout::LastHolder(Role::Administrator) if !dual_control::is_on(state) => sentences.push(
                "This change leaves no Administrator who can log in, and only a recovery by the custodians can appoint one.".to_owned(),
            ),
            Lockout::LastHolder(role) => {
                sentences.push(format!("This change leaves no cluster-wide {role} who can log in."));
            }
            Lockout::OwnCredential => {
                sentences.push("The credential that you are using will stop working.".to_owned());
            }
            Lockout::Approvers { place, needed, left } => {
                let scope = scope_text(state, &point.view, *place);
                policies.push(format!("an approval policy in the scope {scope} needs {needed} and will have {left}"));
            }
        }
    }

    sentences.extend(too_few_approvers(policies));
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn too_few_approvers(mut policies: Vec<String>) -> Option<String> {
    let count = policies.len();
    if count > NAMED_POLICIES {
        policies.truncate(NAMED_POLICIES);
        policies.push(format!("{count} policies are affected in all"));
    }

    (count > 0).then(|| {
        format!(
            "This change leaves too few approvers: {}. Appoint another approver first, or it may take a recovery by the \
             custodians to approve anything.",
            policies.join("; ")
        )
    })
}
