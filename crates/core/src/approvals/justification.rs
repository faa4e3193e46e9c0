//! The reasons for which an approval request was made and closed.

use super::evidence::facts;
use super::request_record::ApprovalRecord;
use crate::feature_levels;
use crate::ids::ApprovalId;
use crate::machine::context::ApplyContext;

/// Stores the requester's reason in an approval request.
///
/// A requester who forgot the reason can repeat the command with one. A reason is never replaced, and never added after
/// the first approval, so that the record shows what every approver could read.
pub(crate) fn record(step: &mut ApplyContext, id: ApprovalId, reason: &str) {
    if step.machine.feature_level() < feature_levels::APPROVAL_REASONS {
        return;
    }
    let request = step.read().approval(id);
    if let Some(request) = request.filter(|it| it.reason.is_none() && it.approvals.is_empty()) {
        step.state.put_approval(&ApprovalRecord { reason: Some(reason.to_owned()), ..request });
    }
}

/// Returns a request with the reason of the principal who rejects or withdraws it.
pub(crate) fn closing(step: &ApplyContext, request: ApprovalRecord) -> ApprovalRecord {
    let closing_reason = step.reason.filter(|_| step.has_safe_defaults()).map(facts::bounded);
    ApprovalRecord { closing_reason, ..request }
}
